"""Namespaces: their subresources, and the deletion of everything in them."""

from collections.abc import Callable, Iterator

import pytest

from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.workloads import condition, pod, ready_pods

NAMESPACES = "/api/v1/namespaces"


@pytest.fixture
def doomed(kube: Client) -> Iterator[str]:
    """Create a namespace that the test itself deletes."""
    name = kube.create(NAMESPACES, {"metadata": {"generateName": "conformance-doomed-"}})[
        "metadata"
    ]["name"]
    eventually(
        lambda: kube.exists(f"{NAMESPACES}/{name}/serviceaccounts/default"),
        "the default ServiceAccount",
    )
    yield name
    if kube.exists(f"{NAMESPACES}/{name}"):
        kube.delete(f"{NAMESPACES}/{name}")


def check_ends_with_its_namespace(kube: Client, namespace: str, path: str) -> None:
    """Delete and recreate the namespace, and check that the object at `path` is gone."""
    kube.delete(f"{NAMESPACES}/{namespace}")
    eventually(
        lambda: not kube.exists(f"{NAMESPACES}/{namespace}"), "the namespace is gone", within=90
    )
    kube.create(NAMESPACES, {"metadata": {"name": namespace}})
    assert not kube.exists(path)


def finalize(kube: Client, namespace: str, change: Callable[[list[str]], None]) -> list[str]:
    """Change a namespace's `spec.finalizers` through /finalize, and return the new list."""
    updated = kube.update_on_conflict(
        f"{NAMESPACES}/{namespace}",
        lambda found: change(found["spec"]["finalizers"]),
        sub="/finalize",
    )
    return updated["spec"]["finalizers"]


@pytest.mark.upstream(
    "[sig-api-machinery] Namespaces should ensure that all pods are removed when a namespace is deleted [Conformance] [Serial]",
    needs="S",
)
def test_pods_end_with_it(kube: Client, doomed: str) -> None:
    kube.create(f"{NAMESPACES}/{doomed}/pods", {"metadata": {"name": "web"}, "spec": pod()})
    ready_pods(kube, doomed, 1)
    check_ends_with_its_namespace(kube, doomed, f"{NAMESPACES}/{doomed}/pods/web")


@pytest.mark.upstream(
    "[sig-api-machinery] Namespaces should ensure that all services are removed when a namespace is deleted [Conformance] [Serial]",
    needs="C",
)
def test_services_end_with_it(kube: Client, doomed: str) -> None:
    spec = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
    kube.create(f"{NAMESPACES}/{doomed}/services", {"metadata": {"name": "web"}, "spec": spec})
    check_ends_with_its_namespace(kube, doomed, f"{NAMESPACES}/{doomed}/services/web")


@pytest.mark.upstream(
    "[sig-api-machinery] OrderedNamespaceDeletion namespace deletion should delete pod first [Conformance]",
    needs="S",
)
def test_pods_end_before_the_rest(kube: Client, doomed: str) -> None:
    """A pod with a finalizer blocks the deletion of everything else in its namespace."""
    web = {"metadata": {"name": "web", "finalizers": ["conformance.test/hold"]}, "spec": pod()}
    kube.create(f"{NAMESPACES}/{doomed}/pods", web)
    kube.create(f"{NAMESPACES}/{doomed}/configmaps", {"metadata": {"name": "settings"}})
    ready_pods(kube, doomed, 1)
    kube.delete(f"{NAMESPACES}/{doomed}")

    def processed() -> Json:
        found = kube.get(f"{NAMESPACES}/{doomed}")
        assert found["status"]["phase"] == "Terminating"
        return condition(found, "NamespaceDeletionContentFailure")

    try:
        eventually(processed, "the condition NamespaceDeletionContentFailure, whatever its status")
        held = eventually(lambda: kube.get(f"{NAMESPACES}/{doomed}/pods/web"), "the pod")
        assert "deletionTimestamp" in held["metadata"]
        assert (
            "deletionTimestamp"
            not in kube.get(f"{NAMESPACES}/{doomed}/configmaps/settings")["metadata"]
        )
    finally:
        kube.patch(f"{NAMESPACES}/{doomed}/pods/web", {"metadata": {"finalizers": None}})
    eventually(
        lambda: not kube.exists(f"{NAMESPACES}/{doomed}"), "the namespace is gone", within=90
    )


@pytest.mark.upstream(
    "[sig-api-machinery] Namespaces should patch a Namespace [Conformance] [Serial]", needs="A"
)
def test_patch(kube: Client, namespace: str) -> None:
    kube.patch(
        f"{NAMESPACES}/{namespace}",
        {"metadata": {"labels": {"testLabel": "testValue"}}},
        "strategic",
    )
    labels = kube.get(f"{NAMESPACES}/{namespace}")["metadata"]["labels"]
    assert labels["testLabel"] == "testValue"
    assert labels["kubernetes.io/metadata.name"] == namespace


@pytest.mark.upstream(
    "[sig-api-machinery] Namespaces should apply an update to a Namespace [Conformance] [Serial]",
    needs="A",
)
def test_update(kube: Client, namespace: str) -> None:
    path = f"{NAMESPACES}/{namespace}"
    updated = kube.update_on_conflict(
        path, lambda found: found["metadata"]["labels"].update(step="updated")
    )
    assert updated["metadata"]["labels"]["step"] == "updated"


@pytest.mark.upstream(
    "[sig-api-machinery] Namespaces should apply a finalizer to a Namespace [Conformance] [Serial]",
    needs="A",
)
def test_finalize(kube: Client, namespace: str) -> None:
    ours = "e2e.example.com/fakeFinalizer"
    assert finalize(kube, namespace, lambda finalizers: finalizers.append(ours)) == [
        "kubernetes",
        ours,
    ]
    assert finalize(kube, namespace, lambda finalizers: finalizers.remove(ours)) == ["kubernetes"]


@pytest.mark.upstream(
    "[sig-api-machinery] Namespaces should apply changes to a namespace status [Conformance] [Serial]",
    needs="A",
)
def test_status(kube: Client, namespace: str) -> None:
    path = f"{NAMESPACES}/{namespace}"
    assert kube.get(f"{path}/status")["status"]["phase"] == "Active"
    patched = {"type": "StatusPatch", "status": "True", "reason": "E2E", "message": "By a test"}
    annotations = {"patched": namespace}
    patch = {"metadata": {"annotations": annotations}, "status": {"conditions": [patched]}}
    found = kube.patch(f"{path}/status", patch)
    assert found["metadata"]["annotations"].items() >= annotations.items()
    assert condition(found, "StatusPatch").items() >= patched.items()
    updated = {**patched, "type": "StatusUpdate"}
    found = kube.update_on_conflict(
        path, lambda found: found["status"]["conditions"].append(updated), "/status"
    )
    assert condition(found, "StatusUpdate").items() >= updated.items()
