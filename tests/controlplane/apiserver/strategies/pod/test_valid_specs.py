from podling.controlplane.apiserver.strategies.pod.valid_specs import ValidSpecs
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import default_pod_spec

A, B, C = (f"kube-api-access-{letter * 5}" for letter in "abc")


def spec(mounted: str, *volumes: str) -> Object:
    mounts = [{"name": mounted, "mountPath": "/token"}]
    made: Object = {
        "containers": [{"name": "c", "image": "i", "volumeMounts": mounts}],
        "volumes": [{"name": name, "emptyDir": {}} for name in volumes],
    }
    default_pod_spec(made)
    return made


def test_a_spec_that_only_resembles_a_valid_one_is_refused_each_time() -> None:
    specs = ValidSpecs()
    for valid in (spec(A, A), spec(B, B), spec(A, A, B)):
        assert specs.validate(valid) == []
    for invalid in (spec(A, B), spec(B, B, B), spec(C, A, B)) * 2:
        assert specs.validate(invalid)
