"""Debugging and resizing a pod that exists."""

import pytest

from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import PODS, Api
from tests.manifests import pod

DEBUGGER: Object = {"name": "debugger", "image": "busybox", "targetContainerName": "main"}
BURSTABLE: Object = {"requests": {"cpu": "100m"}, "limits": {"cpu": "200m"}}


def limited(cpu: str) -> Object:
    return {"spec": {"containers": [{"name": "main", "resources": {"requests": {"cpu": cpu}}}]}}


async def test_a_debugger_is_added_and_stays(api: Api) -> None:
    await api.create(PODS, pod("a"))
    path = f"{PODS}/a/ephemeralcontainers"
    added = {"spec": {"ephemeralContainers": [DEBUGGER], "restartPolicy": "Never"}}
    reply = await api.patch(path, added, "strategic-merge-patch")
    assert reply.status == 200, reply.body
    spec, metadata = reply.json["spec"], reply.json["metadata"]
    assert (spec["restartPolicy"], metadata["generation"]) == ("Always", 2)
    assert spec["ephemeralContainers"][0]["terminationMessagePolicy"] == "File"
    assert (await api.get(path)).json == reply.json

    reply = await api.patch(path, {"spec": {"ephemeralContainers": None}})
    assert reply.status == 422
    assert 'existing ephemeral containers "debugger" may not be removed' in reply.json["message"]
    reply = await api.patch(f"{PODS}/a", {"spec": {"ephemeralContainers": None}})
    assert reply.status == 422


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"name": "main"}, 'spec.ephemeralContainers[0].name: Duplicate value: "main"'),
        (
            {"targetContainerName": "b"},
            'ephemeralContainers[0].targetContainerName: Not found: "b"',
        ),
        ({"ports": [{"containerPort": 80}]}, "cannot be set for an Ephemeral Container"),
    ],
)
async def test_a_debugger_is_no_service(api: Api, fields: Object, message: str) -> None:
    await api.create(PODS, pod("a"))
    change = {"spec": {"ephemeralContainers": [DEBUGGER | fields]}}
    reply = await api.patch(f"{PODS}/a/ephemeralcontainers", change)
    assert (reply.status, message in reply.json["message"]) == (422, True), reply.json["message"]


async def test_a_pod_that_waits_is_resized(api: Api) -> None:
    main = {"name": "main", "image": "busybox", "resources": BURSTABLE}
    await api.create(PODS, pod("a", containers=[main]))
    reply = await api.patch(f"{PODS}/a/resize", limited("150m"), "strategic-merge-patch")
    assert reply.status == 200, reply.body
    [container] = reply.json["spec"]["containers"]
    assert container["resources"] == {"requests": {"cpu": "150m"}, "limits": {"cpu": "200m"}}
    assert reply.json["metadata"]["generation"] == 2
    reply = await api.patch(f"{PODS}/a", limited("120m"), "strategic-merge-patch")
    assert reply.status == 422


@pytest.mark.parametrize(
    ("resources", "message"),
    [
        (
            {"requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"cpu": "1", "memory": "1Gi"}},
            "Pod QOS Class may not change",
        ),
        ({"limits": None}, "resource limits cannot be removed"),
        (
            {"requests": {"cpu": "100m", "ephemeral-storage": "1Gi"}},
            "only cpu and memory resources are mutable",
        ),
        ({"requests": {"cpu": "300m"}}, "must be less than or equal to cpu limit of 200m"),
    ],
)
async def test_a_resize_keeps_to_its_bounds(api: Api, resources: Object, message: str) -> None:
    main = {
        "name": "main",
        "image": "busybox",
        "resources": BURSTABLE | {"requests": {"cpu": "1m"}},
    }
    await api.create(PODS, pod("a", containers=[main]))
    change = {"spec": {"containers": [{"name": "main", "resources": resources}]}}
    reply = await api.patch(f"{PODS}/a/resize", change, "strategic-merge-patch")
    assert (reply.status, message in reply.json["message"]) == (422, True), reply.json["message"]


async def test_a_pod_is_not_resized_beyond_its_node(api: Api) -> None:
    node = {"metadata": {"name": "n"}, "status": {"capacity": {"cpu": "150m"}}}
    await api.create("/api/v1/nodes", {"apiVersion": "v1", "kind": "Node", **node})
    main = {"name": "main", "image": "busybox", "resources": BURSTABLE}
    await api.create(PODS, pod("a", containers=[main], nodeName="n"))
    reply = await api.patch(f"{PODS}/a/resize", limited("151m"), "strategic-merge-patch")
    assert (reply.status, reply.json["details"]["causes"]) == (403, [{"reason": "NodeCapacity"}])
    reply = await api.patch(f"{PODS}/a/resize", limited("150m"), "strategic-merge-patch")
    assert reply.status == 200


async def test_a_node_that_cannot_resize_is_not_asked_to(api: Api) -> None:
    main = {"name": "main", "image": "busybox", "resources": BURSTABLE}
    await api.create(PODS, pod("a", containers=[main]))
    running = {"name": "main", "state": {"running": {}}, "ready": True, "restartCount": 0,
               "image": "", "imageID": ""}  # fmt: skip
    status = {"status": {"phase": "Running", "containerStatuses": [running]}}
    assert (await api.patch(f"{PODS}/a/status", status)).status == 200
    reply = await api.patch(f"{PODS}/a/resize", limited("150m"), "strategic-merge-patch")
    assert "Pod running on node without support for resize" in reply.json["message"]
