"""Garbage collection: what happens to the dependents of a deleted owner."""

import pytest

from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.workloads import (
    controller,
    controllers,
    holds,
    pod,
    pods,
    ready_pods,
    replication_controller,
    settled,
    workload,
)


def create_controller(kube: Client, namespace: str, name: str, replicas: int) -> Json:
    """Create a ReplicationController and wait until it has created all its pods."""
    kube.create(controllers(namespace), replication_controller(name, replicas))
    return settled(kube, f"{controllers(namespace)}/{name}", replicas=replicas)


def delete(kube: Client, path: str, policy: str) -> None:
    """Delete an object with a propagation `policy`: Foreground, Background or Orphan."""
    uid = kube.get(path)["metadata"]["uid"]
    kube.delete(path, {"propagationPolicy": policy, "preconditions": {"uid": uid}})


def wait_until_gone(kube: Client, path: str) -> None:
    eventually(lambda: not kube.exists(path), f"{path} is gone", within=90)


def create_deployment(kube: Client, namespace: str) -> tuple[str, str]:
    """Create a Deployment, wait for its ReplicaSet, and return the API paths of both."""
    apps = f"/apis/apps/v1/namespaces/{namespace}"
    kube.create(f"{apps}/deployments", workload("web", replicas=2))
    (made,) = eventually(lambda: kube.get(f"{apps}/replicasets")["items"], "a ReplicaSet")
    return f"{apps}/deployments/web", f"{apps}/replicasets/{made['metadata']['name']}"


@pytest.mark.upstream(
    "[sig-api-machinery] Garbage collector should delete RS created by deployment when not orphaning [Conformance]",
    needs="S",
)
def test_background_takes_all_below_a_deployment(kube: Client, namespace: str) -> None:
    deployment, replica_set = create_deployment(kube, namespace)
    delete(kube, deployment, "Background")
    wait_until_gone(kube, replica_set)
    assert not kube.exists(deployment)
    eventually(
        lambda: not kube.get(f"/api/v1/namespaces/{namespace}/pods")["items"], "no pods", within=90
    )


@pytest.mark.upstream(
    "[sig-api-machinery] Garbage collector should orphan RS created by deployment when deleteOptions.PropagationPolicy is Orphan [Conformance]",
    needs="S",
)
def test_orphan_leaves_all_below_a_deployment(kube: Client, namespace: str) -> None:
    deployment, replica_set = create_deployment(kube, namespace)
    settled(kube, replica_set, replicas=2)
    delete(kube, deployment, "Orphan")
    wait_until_gone(kube, deployment)
    left = kube.get(replica_set)["metadata"]
    assert not left.get("ownerReferences") and "deletionTimestamp" not in left
    assert [controller(found)["uid"] for found in pods(kube, namespace)] == [left["uid"]] * 2


@pytest.mark.upstream(
    "[sig-api-machinery] Garbage collector should delete pods created by rc when not orphaning [Conformance]",
    needs="S",
)
def test_background_takes_pods(kube: Client, namespace: str) -> None:
    create_controller(kube, namespace, "web", 2)
    delete(kube, f"{controllers(namespace)}/web", "Background")
    assert not kube.exists(f"{controllers(namespace)}/web")
    eventually(
        lambda: not kube.get(f"/api/v1/namespaces/{namespace}/pods")["items"], "no pods", within=90
    )


@pytest.mark.upstream(
    "[sig-api-machinery] Garbage collector should keep the rc around until all its pods are deleted if the deleteOptions says so [Conformance] [Serial]",
    needs="S",
)
def test_foreground_deletes_the_owner_last(kube: Client, namespace: str) -> None:
    create_controller(kube, namespace, "web", 10)
    delete(kube, f"{controllers(namespace)}/web", "Foreground")
    wait_until_gone(kube, f"{controllers(namespace)}/web")
    assert kube.get(f"/api/v1/namespaces/{namespace}/pods")["items"] == []


@pytest.mark.upstream(
    "[sig-api-machinery] Garbage collector should not delete dependents that have both valid owner and owner that's waiting for dependents to be deleted [Conformance] [Serial]",
    needs="S",
)
def test_another_owner_keeps_what_it_owns(kube: Client, namespace: str) -> None:
    create_controller(kube, namespace, "goes", 10)
    stays = create_controller(kube, namespace, "stays", 0)["metadata"]
    owner = {
        "apiVersion": "v1",
        "kind": "ReplicationController",
        "name": "stays",
        "uid": stays["uid"],
    }
    shared = [found["metadata"]["name"] for found in pods(kube, namespace)[:5]]
    for name in shared:
        path = f"/api/v1/namespaces/{namespace}/pods/{name}"
        assert (
            len(
                kube.patch(path, {"metadata": {"ownerReferences": [owner]}}, "strategic")[
                    "metadata"
                ]["ownerReferences"]
            )
            == 2
        )
    delete(kube, f"{controllers(namespace)}/goes", "Foreground")
    wait_until_gone(kube, f"{controllers(namespace)}/goes")
    left = kube.get(f"/api/v1/namespaces/{namespace}/pods")["items"]
    assert sorted(found["metadata"]["name"] for found in left) == shared
    for found in left:
        assert "deletionTimestamp" not in found["metadata"]
        assert [ref["uid"] for ref in found["metadata"]["ownerReferences"]] == [stays["uid"]]


@pytest.mark.upstream(
    "[sig-api-machinery] Garbage collector should not be blocked by dependency circle [Conformance]",
    needs="S",
)
def test_a_circle_of_owners(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/pods"
    ring = [
        kube.create(path, {"metadata": {"name": name}, "spec": pod()})["metadata"] for name in "abc"
    ]
    for owner, owned in zip(ring, ring[1:] + ring[:1], strict=True):
        owner = {"apiVersion": "v1", "kind": "Pod", "name": owner["name"], "uid": owner["uid"]}
        owner |= {"controller": True, "blockOwnerDeletion": True}
        kube.patch(
            f"{path}/{owned['name']}", {"metadata": {"ownerReferences": [owner]}}, "strategic"
        )
    ready_pods(kube, namespace, 3)
    delete(kube, f"{path}/a", "Foreground")
    eventually(lambda: not kube.get(path)["items"], "all three are gone", within=90)


@pytest.mark.upstream(
    "[sig-api-machinery] Garbage collector should orphan pods created by rc if delete options say so [Conformance] [Serial]",
    needs="S",
)
def test_orphan_leaves_pods(kube: Client, namespace: str) -> None:
    create_controller(kube, namespace, "web", 10)
    delete(kube, f"{controllers(namespace)}/web", "Orphan")
    wait_until_gone(kube, f"{controllers(namespace)}/web")
    holds(lambda: len(pods(kube, namespace)) == 10, "the pods stay", 5)
    assert not any(controller(found) for found in pods(kube, namespace))
