"""Which claims get the size and the attributes that they ask for."""

from tests.controlplane.bench import on_bench
from tests.twin import objects as a

OWN = {"csi": {"driver": "shared.podling.io", "volumeHandle": "one"}}
SMALL = {"phase": "Bound", "capacity": {"storage": "1Gi"}}


@on_bench("persistentvolume-expander")
def test_only_a_bound_claim_of_an_own_driver_is_expanded_and_none_is_modified(bench):
    def outcome(volume, status=SMALL, *, bound=True, **spec):
        name = f"c{len(bench.all('PersistentVolumeClaim'))}"
        notes = {"pv.kubernetes.io/bind-completed": "yes"} if bound else {}
        bench.create(
            a.meta(a.claim(name, "2Gi", volumeName=f"$NS-{volume}", **spec), annotations=notes)
        )
        bench.report(f"PersistentVolumeClaim/{name}", **status)
        return [*(each["kind"] for each in bench.sent("*")), *bench.events]

    bench.create(a.volume("own", **OWN), a.volume("host"))
    pending = SMALL | {"phase": "Pending"}
    tuned = {"volumeAttributesClassName": "fast"}
    assert outcome("missing") == []
    assert outcome("own", bound=False, **tuned) == []
    assert outcome("own", pending) == []
    assert outcome("own", {"phase": "Bound"}) == []
    assert outcome("own", pending, **tuned) == ["Warning VolumeModifyFailed"]
    assert outcome("host", **tuned) == ["Normal ExternalExpanding"]
    resized = ["PersistentVolumeClaim", "Normal VolumeResizeSuccessful"]
    assert outcome("own") == ["PersistentVolume", *resized]
    assert outcome("own") == resized
