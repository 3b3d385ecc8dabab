"""What the API server does for a move: it holds evicted pods, and lets a volume change its node."""

import pytest

from podling.kube.objects import meta, own_volumes
from podling.kube.objects.database_roles import STANDBY_POD
from podling.kube.objects.volume_state import FINALIZER, State
from tests.controlplane.apiserver.api import PODS
from tests.kube.objects.placed import placed, record
from tests.machines.claims import CLAIM, CLAIMED
from tests.manifests import pod

VOLUMES = "/api/v1/persistentvolumes"


@pytest.mark.parametrize(
    ("volume", "is_cordoned", "query", "is_blocked"),
    [
        (placed(record()), True, "", True),
        (placed(record()), True, "?dryRun=All", False),
        (placed(record()), False, "", False),
        (placed(record(state=State.NEW)), True, "", True),
        (placed(None), True, "", False),
        (placed(record(), "node-b"), True, "", False),
    ],
)
async def test_a_pod_with_a_local_volume_gets_a_finalizer_when_evicted_from_a_cordoned_node(
    api, volume, is_cordoned, query, is_blocked
):
    node = {"metadata": {"name": "node-a"}, "spec": {"unschedulable": is_cordoned}}
    await api.create("/api/v1/nodes", node)
    await api.create(VOLUMES, volume)
    claim = CLAIM | {"spec": CLAIM["spec"] | {"volumeName": "v"}}
    await api.create("/api/v1/namespaces/default/persistentvolumeclaims", claim)
    volumes = [{"name": "tmp", "emptyDir": {}}, {"name": "data", **CLAIMED}]
    await api.create(PODS, pod("a", nodeName="node-a", volumes=volumes))
    standby = {"metadata": {"name": "standby", "labels": {STANDBY_POD: "1"}}}
    await api.create(PODS, pod("standby", nodeName="node-a", volumes=volumes) | standby)
    await api.post(f"{PODS}/standby/eviction", {"metadata": {"name": "standby"}})
    assert not meta.finalizers((await api.get(f"{PODS}/standby")).json)

    evicted = await api.post(f"{PODS}/a/eviction{query}", {"metadata": {"name": "a"}})

    assert evicted.status == 201
    assert (FINALIZER in meta.finalizers((await api.get(f"{PODS}/a")).json)) == is_blocked


@pytest.mark.parametrize(
    ("state", "handle", "status"),
    [
        (State.ARRIVING, "node-b/v", 200),
        (State.COMPLETE, "node-b/v", 422),
        (State.ARRIVING, "node-c/v", 422),
        (State.ARRIVING, "node-b/other", 422),
    ],
)
async def test_a_volume_may_change_its_node_only_in_the_last_step_of_a_move(
    api, state, handle, status
):
    await api.create(VOLUMES, placed(record(state=state, target="node-b")))
    spec = {"csi": {"volumeHandle": handle}, "nodeAffinity": own_volumes.node_affinity("node-b")}
    assert (await api.patch(f"{VOLUMES}/v", {"spec": spec})).status == status
