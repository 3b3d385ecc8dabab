"""Minimal workload manifests, helpers to wait for workloads, and checks shared by all their
kinds.
"""

import time
from collections.abc import Callable

from podling.tools.conformance.client import Client, Json, eventually

# What runs is always said in `command`, so these are two names only. For a cluster that pulls images,
# choose two that have sh, sleep and python3.
IMAGE, OTHER_IMAGE = "registry.k8s.io/pause:3.10", "registry.k8s.io/pause:3.9"

NOWHERE = {"nodeSelector": {"conformance.test/node": "none"}}
"""Pod spec fields that match no node, so the pod stays pending and never becomes available."""


def replica_sets(namespace: str) -> str:
    return f"/apis/apps/v1/namespaces/{namespace}/replicasets"


def controllers(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/replicationcontrollers"


def container(command: str = "sleep 3600", **fields: object) -> Json:
    return {"name": "main", "image": IMAGE, "command": ["sh", "-c", command], **fields}


def pod(*containers: Json, **spec: object) -> Json:
    """Return a pod spec. By default its container sleeps and is killed without a grace period."""
    return {
        "terminationGracePeriodSeconds": 0,
        "containers": list(containers) or [container()],
        **spec,
    }


def template(labels: Json, spec: Json | None = None) -> Json:
    return {"metadata": {"labels": labels}, "spec": spec or pod()}


def workload(
    name: str, spec: Json | None = None, *, labels: Json | None = None, **fields: object
) -> Json:
    """A ReplicaSet, Deployment, DaemonSet or StatefulSet: workload("a", replicas=2)."""
    labels = labels or {"app": name}
    selector = {"matchLabels": labels}
    return {
        "metadata": {"name": name, "labels": labels},
        "spec": {"selector": selector, "template": template(labels, spec), **fields},
    }


def replication_controller(name: str, replicas: int, spec: Json | None = None) -> Json:
    """Return a ReplicationController whose selector defaults to its template's labels."""
    return {
        "metadata": {"name": name},
        "spec": {"replicas": replicas, "template": template({"app": name}, spec)},
    }


def controller(thing: Json) -> Json:
    """Return an object's controller owner reference, or {}."""
    owners = thing["metadata"].get("ownerReferences") or []
    return next((owner for owner in owners if owner.get("controller")), {})


def condition(thing: Json, kind: str) -> Json:
    """Return the status condition of type `kind`, or {}."""
    conditions = thing.get("status", {}).get("conditions") or []
    return next((found for found in conditions if found["type"] == kind), {})


def is_ready(pod: Json) -> bool:
    return condition(pod, "Ready").get("status") == "True"


def pods(kube: Client, namespace: str, **query: str) -> list[Json]:
    """Return the pods that are not being deleted, sorted by name."""
    found = kube.get(f"/api/v1/namespaces/{namespace}/pods", **query)["items"]
    alive = [pod for pod in found if "deletionTimestamp" not in pod["metadata"]]
    return sorted(alive, key=lambda pod: pod["metadata"]["name"])


def ready_pods(kube: Client, namespace: str, count: int, **query: str) -> list[Json]:
    """Wait until there are exactly `count` pods, all ready, and return them."""

    def look() -> list[Json]:
        found = pods(kube, namespace, **query)
        assert [is_ready(pod) for pod in found] == [True] * count, [pod["status"] for pod in found]
        return found

    return eventually(look, f"{count} ready pods", within=90)


def settled(kube: Client, path: str, **wanted: int | str) -> Json:
    """Wait until the status reflects the latest generation and has the `wanted` fields.

    Example: `settled(kube, path, readyReplicas=2)`.
    """

    def look() -> Json:
        found = kube.get(path)
        status = found.get("status", {})
        assert status.get("observedGeneration", 0) >= found["metadata"]["generation"], status
        assert {name: status.get(name, 0) for name in wanted} == wanted, status
        return found

    return eventually(look, f"{path} with {wanted}", within=90)


def history(
    kube: Client, path: str, since: Json, until: Callable[[Json], object], **query: str
) -> list[Json]:
    """Return a collection's watch events, up to and including the first that satisfies `until`.

    The watch starts after `since`, a list or an object as it was read or written.
    """
    seen = []
    with kube.watch(
        path, resourceVersion=since["metadata"]["resourceVersion"], timeout=90, **query
    ) as events:
        for event in events:
            seen.append(event)
            if until(event):
                return seen
    raise AssertionError(f"the watch of {path} ended after {[event['type'] for event in seen]}")


def holds(look: Callable[[], object], what: str, seconds: float = 3) -> None:
    """Assert that `look` stays true for `seconds`. Use it to check that something does not
    happen.
    """
    ends = time.monotonic() + seconds
    while time.monotonic() < ends:
        assert look(), f"no longer so: {what}"
        time.sleep(0.2)


def check_scale(kube: Client, path: str) -> None:
    """Check get, update and patch of the scale subresource of a workload with one replica."""
    scale = kube.get(f"{path}/scale")
    assert (scale["spec"]["replicas"], scale["status"]["replicas"]) == (1, 1)
    del scale["metadata"]["resourceVersion"]  # an unconditional update
    scale["spec"]["replicas"] = 2
    assert kube.update(f"{path}/scale", scale)["spec"]["replicas"] == 2
    assert kube.get(path)["spec"]["replicas"] == 2
    kube.patch(f"{path}/scale", {"spec": {"replicas": 4}}, "strategic")
    assert kube.get(path)["spec"]["replicas"] == 4


def check_status(kube: Client, collection: str, name: str) -> None:
    """Check that watchers see the conditions written to /status by update and by patch."""
    path = f"{collection}/{name}"
    before = kube.get(f"{path}/status")
    assert before["metadata"]["uid"] == kube.get(path)["metadata"]["uid"]
    updated = {
        "type": "StatusUpdate",
        "status": "True",
        "reason": "E2E",
        "message": "Set by a test",
    }

    def add(found: Json) -> None:
        found["status"].setdefault("conditions", []).append(updated)

    def seen(kind: str) -> Json:
        events = history(kube, collection, before, lambda event: condition(event["object"], kind))
        return condition(events[-1]["object"], kind)

    kube.update_on_conflict(path, add, sub="/status")
    assert seen("StatusUpdate").items() >= updated.items()
    kube.patch(
        f"{path}/status", {"status": {"conditions": [{"type": "StatusPatched", "status": "True"}]}}
    )
    assert seen("StatusPatched")["status"] == "True"
