"""A pod gets a PersistentVolume only if that and its claim are bound to each other."""

import pytest

from podling.kube.objects.volumes import BIND_COMPLETED
from podling.node.kubelet.containers.references import VolumeError
from podling.node.kubelet.volumes.claimed_volumes import ClaimedVolumes
from tests.node.kubelet.csi.bench import claiming
from tests.node.kubelet.registration.api_tap import Tap
from tests.virtual_time import in_virtual_time

CLAIM = {
    "metadata": {"uid": "1", "annotations": {BIND_COMPLETED: "yes"}},
    "spec": {"volumeName": "pv"},
    "status": {"phase": "Bound"},
}
VOLUME = {"spec": {"claimRef": {"uid": "1"}}}
FOREIGN = 'persistentvolume "pv" is not bound to claim "default/data"'


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"GET data": 404}, "failed to fetch PVC from API server: refused"),
        ({"GET data": CLAIM | {"spec": {}}}, "PVC is not bound"),
        ({"GET pv": {"spec": {}}}, FOREIGN),
        ({"GET pv": {"spec": {"claimRef": {"uid": "2"}}}}, FOREIGN),
    ],
)
@in_virtual_time
async def test_a_claim_that_cannot_be_used_is_named(change, why):
    tap = Tap()
    tap.answers = {"GET data": CLAIM, "GET pv": VOLUME}
    assert await ClaimedVolumes(tap.client).read(claiming(names="vw")) == {"v": VOLUME, "w": VOLUME}
    tap.answers |= change
    with pytest.raises(VolumeError, match=rf"=\[v\]: error processing PVC default/data: {why}$"):
        await ClaimedVolumes(tap.client).read(claiming())
