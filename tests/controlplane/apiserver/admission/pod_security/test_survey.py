"""Which pods of a large namespace are checked."""

from podling.controlplane.apiserver.admission.pod_security.policy import Standard
from podling.controlplane.apiserver.admission.pod_security.survey import PODS_MAX, Survey


def test_one_pod_of_each_controller_comes_first_and_the_limit_is_reported() -> None:
    owner = {"ownerReferences": [{"uid": "u", "controller": True}]}
    pods = [{"metadata": {"name": f"a{n}"} | owner, "spec": {}} for n in range(PODS_MAX + 5)]
    pods.append({"metadata": {"name": "x"}, "spec": {"hostPID": True, "runtimeClassName": "vm"}})
    pods.append({"metadata": {"name": "z"}, "spec": {"hostPID": True}})
    survey = Survey(Standard("baseline"), {"vm"}, len(pods))
    list(survey.steps(pods))
    assert survey.warnings("n") == [
        "new PodSecurity enforce level only checked against the first 3000 of 3006 existing pods",
        'existing pods in namespace "n" violate the new PodSecurity enforce level '
        '"baseline:latest"',
        "z: host namespaces",
    ]
