"""PodDisruptionBudgets, and the evictions that they allow."""

from datetime import UTC, datetime

import pytest

from podling.tools.conformance.client import Client, Json, StatusError, eventually
from podling.tools.conformance.workloads import ready_pods, settled, workload


def budgets(namespace: str) -> str:
    return f"/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets"


def budget(name: str, labels: Json | None = None, **spec: object) -> Json:
    """Return a PodDisruptionBudget for the pods labeled app=web."""
    selector = {"matchLabels": {"app": "web"}}
    return {
        "metadata": {"name": name, "labels": labels or {}},
        "spec": {"selector": selector, **spec},
    }


def names(kube: Client, path: str, selector: str) -> list[str]:
    return sorted(kube.names(path, labelSelector=selector))


def evict(kube: Client, namespace: str, name: str) -> None:
    body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
    kube.create(f"/api/v1/namespaces/{namespace}/pods/{name}/eviction", body)


def check_refused(kube: Client, namespace: str, name: str) -> None:
    with pytest.raises(StatusError) as error:
        evict(kube, namespace, name)
    assert error.value.code == 429
    assert [cause["reason"] for cause in error.value.status["details"]["causes"]] == [
        "DisruptionBudget"
    ]


@pytest.mark.upstream(
    "[sig-apps] DisruptionController Listing PodDisruptionBudgets for all namespaces should list and delete a collection of PodDisruptionBudgets [Conformance]",
    needs="A",
)
def test_list_and_delete_collection(kube: Client, namespace: str) -> None:
    ours, everywhere = f"run={namespace}", "/apis/policy/v1/poddisruptionbudgets"
    labels = {"run": namespace}
    elsewhere = kube.create("/api/v1/namespaces", {"metadata": {"name": f"{namespace}-2"}})[
        "metadata"
    ]["name"]
    try:
        kube.create(budgets(namespace), budget("a", labels, minAvailable=2))
        kube.create(budgets(namespace), budget("b", labels, minAvailable="1%"))
        kube.create(budgets(elsewhere), budget("c", labels, minAvailable=2))
        assert names(kube, everywhere, ours) == ["a", "b", "c"]
        assert names(kube, budgets(namespace), ours) == ["a", "b"]
        kube.delete(budgets(namespace))
        eventually(lambda: names(kube, everywhere, ours) == ["c"], "the collection is deleted")
    finally:
        kube.delete(f"/api/v1/namespaces/{elsewhere}")


@pytest.mark.upstream(
    "[sig-apps] DisruptionController should create a PodDisruptionBudget [Conformance]", needs="C"
)
def test_create_update_patch_delete(kube: Client, namespace: str) -> None:
    path = f"{budgets(namespace)}/web"
    kube.create(budgets(namespace), budget("web", minAvailable="1%"))
    settled(kube, path)
    updated = kube.update_on_conflict(path, lambda found: found["spec"].update(minAvailable="2%"))
    assert updated["spec"]["minAvailable"] == "2%"
    settled(kube, path)
    assert kube.patch(path, {"spec": {"minAvailable": "3%"}})["spec"]["minAvailable"] == "3%"
    settled(kube, path)
    kube.delete(path)
    eventually(lambda: not kube.exists(path), "it is deleted")


@pytest.mark.upstream(
    "[sig-apps] DisruptionController should block an eviction until the PDB is updated to allow it [Conformance]",
    needs="S",
)
def test_blocks_evictions(kube: Client, namespace: str) -> None:
    path = f"{budgets(namespace)}/web"
    kube.create(budgets(namespace), budget("web", minAvailable=3))
    kube.create(f"/apis/apps/v1/namespaces/{namespace}/replicasets", workload("web", replicas=3))
    name = ready_pods(kube, namespace, 3)[0]["metadata"]["name"]
    settled(kube, path, currentHealthy=3, disruptionsAllowed=0)
    check_refused(kube, namespace, name)

    kube.update_on_conflict(path, lambda found: found["spec"].update(minAvailable=2))
    settled(kube, path, currentHealthy=3, disruptionsAllowed=1)
    evict(kube, namespace, name)

    kube.patch(path, {"spec": {"minAvailable": None, "maxUnavailable": 0}})
    name = ready_pods(kube, namespace, 3)[0]["metadata"]["name"]
    settled(kube, path, currentHealthy=3, desiredHealthy=3)
    check_refused(kube, namespace, name)
    kube.delete(path)
    evict(kube, namespace, name)


@pytest.mark.upstream(
    "[sig-apps] DisruptionController should observe PodDisruptionBudget status updated [Conformance]",
    needs="S",
)
def test_status_follows_the_pods(kube: Client, namespace: str) -> None:
    kube.create(budgets(namespace), budget("web", minAvailable=1))
    kube.create(f"/apis/apps/v1/namespaces/{namespace}/replicasets", workload("web", replicas=3))
    settled(kube, f"{budgets(namespace)}/web", disruptionsAllowed=2)


@pytest.mark.upstream(
    "[sig-apps] DisruptionController should update/patch PodDisruptionBudget status [Conformance]",
    needs="S",
)
def test_status_written(kube: Client, namespace: str) -> None:
    path = f"{budgets(namespace)}/web"
    kube.create(budgets(namespace), budget("web", minAvailable=1))
    kube.create(f"/apis/apps/v1/namespaces/{namespace}/replicasets", workload("web", replicas=1))
    name = ready_pods(kube, namespace, 1)[0]["metadata"]["name"]
    now = {name: datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")}
    kube.update_on_conflict(
        path, lambda found: found.setdefault("status", {}).update(disruptedPods=now), "/status"
    )
    assert name in kube.get(f"{path}/status")["status"]["disruptedPods"]
    patched = kube.patch(f"{path}/status", {"status": {"disruptedPods": None}})
    assert not patched["status"].get("disruptedPods")
