"""What the real controllers were seen to do on plain Node objects, with the test as kubelet."""

import asyncio
from typing import Any

import pytest

from podling.controlplane.controllers.devices.pod_claims import REMEMBERED_SECONDS
from podling.kube import kinds
from podling.kube.kinds import CONFIG_MAP, NODE, POD, SERVICE, Kind
from podling.kube.kinds import PERSISTENT_VOLUME as VOLUME
from podling.kube.kinds import PERSISTENT_VOLUME_CLAIM as CLAIM
from podling.kube.objects import conditions, meta
from podling.kube.objects.endpoint_slices import TRIGGER_TIME
from podling.kube.objects.meta import Object
from podling.tools.simulate.cluster.scenarios import specs
from podling.tools.simulate.cluster.user import User
from tests.controlplane.controllers.simulated import events, simulated

without_kubelets = simulated(nodes=0, max_nodes=0)
HELD = {"finalizers": ["example.com/hold"]}
WEB = {"app": "web"}


async def settle() -> None:
    """Simulated time passes only when nothing is left to do."""
    await asyncio.sleep(2)


async def patch(user: User, kind: Kind, name: str, **fields: Any) -> None:
    subresource = "status" if "status" in fields else ""
    await user.client.patch(kind, name, fields, "default", subresource=subresource)
    await settle()


async def delete(user: User, kind: Kind, name: str, **options: Any) -> None:
    await user.client.delete(kind, name, "default" if kind.namespaced else "", **options)
    await settle()


async def add_node(user: User) -> None:
    ready = [{"type": "Ready", "status": "True"}]
    await user.create(
        NODE, "a", status={"conditions": ready, "capacity": {"cpu": "4", "pods": "9"}}
    )
    await settle()


async def serve(user: User) -> None:
    await add_node(user)
    await user.create(POD, "one", specs.pod(nodeName="a"), metadata={"labels": WEB} | HELD)
    await patch(user, POD, "one", status={"podIP": "10.1.0.1", "podIPs": [{"ip": "10.1.0.1"}]})
    await user.create(SERVICE, "web", {"selector": WEB, "ports": [{"port": 80}]})
    await settle()


def published(user: User) -> list[Object]:
    return [user.state.get(kinds.ENDPOINTS, "web"), *user.state.of(kinds.ENDPOINT_SLICE, "web")]


@without_kubelets
async def test_endpoints_outlast_the_end_of_an_unready_pod_and_the_selector(user: User) -> None:
    await serve(user)
    before = published(user)
    assert [TRIGGER_TIME in meta.annotations(each) for each in before] == [True, True]
    await patch(user, POD, "one", status={"phase": "Failed"})
    await patch(user, SERVICE, "web", spec={"selector": None})
    assert all(each in published(user) for each in before)


@without_kubelets
async def test_a_pod_of_a_removed_node_leaves_the_slice_and_then_fails(user: User) -> None:
    await serve(user)
    await delete(user, NODE, "a")
    await patch(user, SERVICE, "web", metadata={"labels": WEB})
    endpoints, one = published(user)
    assert endpoints["subsets"] and not one.get("endpoints")
    assert events(user, "web", "FailedToUpdateEndpointSlices")
    await user.until_status(POD, "one", phase="Failed")
    assert conditions.of(user.state.get(POD, "one"), "DisruptionTarget")["observedGeneration"] == 1


@without_kubelets
async def test_a_late_binding_and_a_cancelled_eviction(user: User) -> None:
    taint = {"key": "dedicated", "effect": "NoExecute"}
    await user.create(POD, "one", specs.pod(tolerations=[taint | {"tolerationSeconds": 99}]))
    await user.until_condition(POD, "one", "PodScheduled", "False")
    await add_node(user)
    assert "observedGeneration" not in conditions.of(user.state.get(POD, "one"), "PodScheduled")
    for taints in ([taint], None):
        await user.change(NODE, "a", taints=taints)
        await settle()
    assert "Cancelling" in events(user, "one", "TaintManagerEviction")[0]["message"]


@pytest.mark.ci
@without_kubelets
async def test_a_finished_pod_holds_its_claim_and_a_host_path_is_not_deleted(user: User) -> None:
    source = {"hostPath": {"path": "/absent"}, "persistentVolumeReclaimPolicy": "Delete"}
    offer = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}}
    await add_node(user)
    await user.create(VOLUME, "disk", source | offer)
    await user.create(CLAIM, "data", specs.claim(storageClassName=""))
    await patch(user, CLAIM, "data", metadata={"finalizers": None})
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    await user.create(POD, "one", specs.pod(nodeName="a", volumes=volumes))
    await patch(user, POD, "one", status={"phase": "Succeeded"})
    await delete(user, CLAIM, "data")
    assert user.state.get(CLAIM, "data")
    await delete(user, POD, "one")
    assert user.state.get(VOLUME, "disk")["status"]["message"].startswith("host_path deleter")


@without_kubelets
async def test_owners_in_lower_case_and_in_a_cycle(user: User) -> None:
    one = meta.controller_reference(await user.create(CONFIG_MAP, "one"))
    await user.create(
        CONFIG_MAP, "low", metadata={"ownerReferences": [one | {"kind": "configmap"}]}
    )
    two = await user.create(CONFIG_MAP, "two", metadata={"ownerReferences": [one]} | HELD)
    await patch(
        user, CONFIG_MAP, "one", metadata={"ownerReferences": [meta.controller_reference(two)]}
    )
    await user.delete(CONFIG_MAP, "one", "Foreground")
    assert not user.state.get(CONFIG_MAP, "low")
    assert not meta.owner_references(user.state.get(CONFIG_MAP, "two"))[0]["blockOwnerDeletion"]


@without_kubelets
async def test_a_namespace_counts_no_contents_while_it_has_pods(user: User) -> None:
    await user.create(kinds.NAMESPACE, "old")
    await settle()
    await user.create(POD, "one", specs.pod(), metadata={"namespace": "old"} | HELD)
    await delete(user, kinds.NAMESPACE, "old")
    await user.until_condition(kinds.NAMESPACE, "old", "NamespaceContentRemaining", "False")


@pytest.mark.release
@without_kubelets
async def test_a_pod_waits_silently_for_its_resource_claim_which_is_made_again(user: User) -> None:
    wanted = [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]
    await user.create(POD, "one", specs.pod(resourceClaims=wanted))
    await settle()
    assert not events(user, "one", "FailedScheduling")
    await user.create(kinds.RESOURCE_CLAIM_TEMPLATE, "gpu", {"spec": {"devices": {}}})
    await user.until_condition(POD, "one", "PodScheduled", "False")
    [claim] = user.state.of(kinds.RESOURCE_CLAIM, "one-gpu-")
    await asyncio.sleep(REMEMBERED_SECONDS)
    await user.delete(kinds.RESOURCE_CLAIM, meta.name(claim))
    await user.until_count(kinds.RESOURCE_CLAIM, "one-gpu-", 1)


@without_kubelets
async def test_an_external_name_keeps_its_traffic_policy_out_of_sight(user: User) -> None:
    await user.create(SERVICE, "web", {"ports": [{"port": 80}]})
    alias = {"spec": {"type": "ExternalName", "externalName": "example.com"}}
    answer = await user.client.patch(SERVICE, "web", alias, "default")
    assert "internalTrafficPolicy" not in answer["spec"]
    assert answer == await user.client.get(SERVICE, "web", "default")
    assert answer["spec"] == (await user.client.list(SERVICE, "default")).items[-1]["spec"]
    await settle()
    assert user.state.get(SERVICE, "web")["spec"]["internalTrafficPolicy"] == "Cluster"
