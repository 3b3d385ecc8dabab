"""What a pod learns of its node when it gets one."""

import pytest

from tests.controlplane.apiserver.api import PODS, Api
from tests.manifests import pod

ZONE, REGION = "topology.kubernetes.io/zone", "topology.kubernetes.io/region"
OWN = {"app": "web", ZONE: "made-up"}


@pytest.mark.parametrize("by_binding", [False, True])
@pytest.mark.parametrize(
    ("node", "labels"), [("n1", {"app": "web", ZONE: "a", REGION: "north"}), ("unknown", OWN)]
)
async def test_a_pod_gets_the_zone_and_region_of_its_node(
    api: Api, by_binding: bool, node: str, labels: dict[str, str]
) -> None:
    of_node = {ZONE: "a", REGION: "north", "disk": "ssd"}
    await api.create("/api/v1/nodes", {"metadata": {"name": "n1", "labels": of_node}})
    made = pod("a") if by_binding else pod("a", nodeName=node)
    await api.create(PODS, made | {"metadata": {"name": "a", "labels": OWN}})
    if by_binding:
        await api.create(f"{PODS}/a/binding", {"metadata": {"name": "a"}, "target": {"name": node}})
    assert (await api.get(f"{PODS}/a")).json["metadata"]["labels"] == labels
    changed = await api.patch(f"{PODS}/a", {"metadata": {"labels": {ZONE: "b"}}})
    assert changed.json["metadata"]["labels"][ZONE] == "b"
