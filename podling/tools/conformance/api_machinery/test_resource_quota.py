"""ResourceQuotas: a namespace's limits, its usage, and the rejection of requests over the limit."""

import pytest

from podling.tools.conformance.client import Client, Json, StatusError, eventually
from podling.tools.conformance.services import service
from podling.tools.conformance.workloads import NOWHERE, container, pod, template, workload

DONGLES = "example.com/dongle"


def quotas(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/resourcequotas"


def quota(name: str, hard: Json, **spec: object) -> Json:
    return {"metadata": {"name": name, "labels": {"name": name}}, "spec": {"hard": hard, **spec}}


def uses(kube: Client, path: str, used: Json) -> None:
    """Wait until the quota's status reports the usage `used`."""

    def look() -> bool:
        status = kube.get(path)["status"]
        assert {name: status["used"].get(name) for name in used} == used, status
        return True

    eventually(look, f"{path} uses {used}")


def sized(name: str, requests: Json, limits: Json | None = None, **spec: object) -> Json:
    """Return a pod with resource requests and limits that is never scheduled."""
    resources = {"requests": requests, "limits": limits or {}}
    return {
        "metadata": {"name": name},
        "spec": pod(container(resources=resources), **NOWHERE, **spec),
    }


def check_count(kube: Client, namespace: str, counted: str, collection: str, body: Json) -> None:
    """Check that a quota counts a new object, rejects a second one, and is released on deletion."""
    before = len(kube.get(collection)["items"])
    path = f"{quotas(namespace)}/a"
    kube.create(quotas(namespace), quota("a", {counted: str(before + 1)}))
    uses(kube, path, {counted: str(before)})
    made = kube.create(collection, body)
    uses(kube, path, {counted: str(before + 1)})
    with pytest.raises(StatusError, match="exceeded quota: a") as error:
        kube.create(collection, {**body, "metadata": {"name": "another"}})
    assert error.value.code == 403
    kube.delete(f"{collection}/{made['metadata']['name']}")
    uses(kube, path, {counted: str(before)})


def check_scopes(
    kube: Client, namespace: str, scope: str, inside: Json, outside: Json, hard: Json
) -> None:
    """Check that a quota with `scope` and one with the opposite scope each count only their own
    pod.
    """
    pods = f"/api/v1/namespaces/{namespace}/pods"
    nothing = dict.fromkeys(hard, "0")
    with_scope, without = (f"{quotas(namespace)}/{name}" for name in ("with", "without"))
    for name, scoped in (("with", scope), ("without", f"Not{scope}")):
        kube.create(quotas(namespace), quota(name, hard, scopes=[scoped]))
        uses(kube, f"{quotas(namespace)}/{name}", nothing)
    for body, counting, ignoring in ((inside, with_scope, without), (outside, without, with_scope)):
        made = kube.create(pods, body)
        uses(kube, counting, {"pods": "1"})
        uses(kube, ignoring, nothing)
        kube.delete(f"{pods}/{made['metadata']['name']}", gracePeriodSeconds=0)
        uses(kube, counting, nothing)


@pytest.mark.upstream(
    "[sig-api-machinery] ResourceQuota should create a ResourceQuota and ensure its status is promptly calculated. [Conformance]",
    needs="C",
)
def test_status_is_calculated(kube: Client, namespace: str) -> None:
    kube.create(quotas(namespace), quota("a", {"resourcequotas": "3", "pods": "5"}))
    uses(kube, f"{quotas(namespace)}/a", {"resourcequotas": "1", "pods": "0"})
    assert kube.get(f"{quotas(namespace)}/a")["status"]["hard"] == {
        "resourcequotas": "3",
        "pods": "5",
    }


@pytest.mark.upstream(
    "[sig-api-machinery] ResourceQuota should create a ResourceQuota and capture the life of a secret. [Conformance]",
    needs="C",
)
def test_secrets(kube: Client, namespace: str) -> None:
    body = {"metadata": {"name": "a"}, "stringData": {"a": "b"}}
    check_count(kube, namespace, "secrets", f"/api/v1/namespaces/{namespace}/secrets", body)


@pytest.mark.upstream(
    "[sig-api-machinery] ResourceQuota should create a ResourceQuota and capture the life of a replica set. [Conformance]",
    needs="C",
)
def test_replica_sets(kube: Client, namespace: str) -> None:
    path = f"/apis/apps/v1/namespaces/{namespace}/replicasets"
    check_count(kube, namespace, "count/replicasets.apps", path, workload("a", replicas=0))


@pytest.mark.upstream(
    "[sig-api-machinery] ResourceQuota should create a ResourceQuota and capture the life of a pod. [Conformance]",
    needs="C",
)
def test_pods(kube: Client, namespace: str) -> None:
    path, pods = f"{quotas(namespace)}/a", f"/api/v1/namespaces/{namespace}/pods"
    of_dongles = f"requests.{DONGLES}"
    hard = {
        "pods": "5",
        "cpu": "1",
        "memory": "500Mi",
        "ephemeral-storage": "50Gi",
        of_dongles: "3",
    }
    kube.create(quotas(namespace), quota("a", hard))
    uses(kube, path, dict.fromkeys(hard, "0"))

    asked = {"cpu": "500m", "memory": "252Mi", "ephemeral-storage": "30Gi"}
    used = {"pods": "1", **asked, of_dongles: "2"}
    made = kube.create(pods, sized("fits", {**asked, DONGLES: "2"}, {DONGLES: "2"}))
    uses(kube, path, used)

    small = {"cpu": "100m", "memory": "100Mi", "ephemeral-storage": "1Gi"}
    with pytest.raises(StatusError, match="exceeded quota: a, requested: cpu=600m"):
        kube.create(pods, sized("too-much-cpu", {**small, "cpu": "600m"}))
    with pytest.raises(StatusError, match=f"exceeded quota: a, requested: {of_dongles}=2"):
        kube.create(pods, sized("too-many-dongles", {**small, DONGLES: "2"}, {DONGLES: "2"}))
    made["spec"]["containers"][0]["resources"]["requests"] = small
    with pytest.raises(StatusError):
        kube.update(f"{pods}/fits", made)
    uses(kube, path, used)

    kube.delete(f"{pods}/fits", gracePeriodSeconds=0)
    uses(kube, path, dict.fromkeys(hard, "0"))


@pytest.mark.upstream(
    "[sig-api-machinery] ResourceQuota should manage the lifecycle of a ResourceQuota [Conformance]",
    needs="A",
)
def test_lifecycle(kube: Client, namespace: str) -> None:
    path = f"{quotas(namespace)}/{namespace}"
    made = kube.create(quotas(namespace), quota(namespace, {"cpu": "1", "memory": "500Mi"}))
    selected = {"labelSelector": f"name={namespace}"}
    (found,) = kube.get("/api/v1/resourcequotas", **selected)["items"]
    assert found["metadata"]["uid"] == made["metadata"]["uid"]
    change = {"metadata": {"labels": {"patched": "yes"}}, "spec": {"hard": {"memory": "750Mi"}}}
    patched = kube.patch(path, change, "strategic")
    assert patched["metadata"]["labels"] == {"name": namespace, "patched": "yes"}
    assert patched["spec"]["hard"] == {"cpu": "1", "memory": "750Mi"}
    assert int(patched["metadata"]["resourceVersion"]) > int(made["metadata"]["resourceVersion"])
    kube.delete(quotas(namespace), **selected)
    assert not kube.exists(path)


@pytest.mark.upstream(
    "[sig-api-machinery] ResourceQuota should apply changes to a resourcequota status [Conformance]",
    needs="A",
)
def test_status(kube: Client, namespace: str) -> None:
    path = f"{quotas(namespace)}/a"
    hard = {"cpu": "500m", "memory": "500Mi"}
    kube.create(quotas(namespace), quota("a", hard))
    updated = kube.update_on_conflict(
        path, lambda found: found.update(status={"hard": hard}), "/status"
    )
    assert updated["status"]["hard"] == hard

    more = {"cpu": "1", "memory": "1Gi"}
    assert kube.patch(path, {"spec": {"hard": more}}, "strategic")["spec"]["hard"] == more
    assert (
        kube.patch(f"{path}/status", {"status": {"hard": more}}, "strategic")["status"]["hard"]
        == more
    )
    assert kube.get(f"{path}/status")["status"]["hard"] == more

    other = {"cpu": "2", "memory": "2Gi"}
    patched = kube.patch(
        f"{path}/status", {"status": {"hard": other}, "spec": {"hard": other}}, "strategic"
    )
    assert (patched["status"]["hard"], patched["spec"]["hard"]) == (other, more)
    assert kube.get(path)["spec"]["hard"] == more


@pytest.mark.upstream(
    "[sig-api-machinery] ResourceQuota should be able to update and delete ResourceQuota. [Conformance]",
    needs="A",
)
def test_update_and_delete(kube: Client, namespace: str) -> None:
    path, first, second = (
        f"{quotas(namespace)}/a",
        {"cpu": "1", "memory": "500Mi"},
        {"cpu": "2", "memory": "1Gi"},
    )
    kube.create(quotas(namespace), quota("a", first))
    assert kube.get(path)["spec"]["hard"] == first
    kube.update(path, quota("a", second))  # an unconditional update
    assert kube.get(path)["spec"]["hard"] == second
    kube.delete(path)
    assert not kube.exists(path)


@pytest.mark.upstream(
    "[sig-api-machinery] ResourceQuota should create a ResourceQuota and capture the life of a configMap. [Conformance]",
    needs="C",
)
def test_config_maps(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    check_count(kube, namespace, "configmaps", path, {"metadata": {"name": "a"}})


@pytest.mark.upstream(
    "[sig-api-machinery] ResourceQuota should create a ResourceQuota and capture the life of a replication controller. [Conformance]",
    needs="C",
)
def test_replication_controllers(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/replicationcontrollers"
    body = {"metadata": {"name": "a"}, "spec": {"replicas": 0, "template": template({"app": "a"})}}
    check_count(kube, namespace, "replicationcontrollers", path, body)


@pytest.mark.upstream(
    "[sig-api-machinery] ResourceQuota should create a ResourceQuota and capture the life of a service. [Conformance]",
    needs="C",
)
def test_services(kube: Client, namespace: str) -> None:
    """NodePort Services are also counted separately, and a LoadBalancer counts against both
    limits.
    """
    path, services = f"{quotas(namespace)}/a", f"/api/v1/namespaces/{namespace}/services"
    hard = {"services": "2", "services.nodeports": "1", "services.loadbalancers": "1"}
    kube.create(quotas(namespace), quota("a", hard))
    uses(kube, path, dict.fromkeys(hard, "0"))
    kube.create(services, service("plain"))
    kube.create(services, service("on-nodes", type="NodePort"))
    uses(kube, path, {"services": "2", "services.nodeports": "1", "services.loadbalancers": "0"})
    with pytest.raises(StatusError, match="exceeded quota: a"):
        kube.create(services, service("balanced", type="LoadBalancer"))
    for name in ("plain", "on-nodes"):
        kube.delete(f"{services}/{name}")
    uses(kube, path, dict.fromkeys(hard, "0"))


@pytest.mark.upstream(
    "[sig-api-machinery] ResourceQuota should verify ResourceQuota with best effort scope. [Conformance]",
    needs="C",
)
def test_best_effort(kube: Client, namespace: str) -> None:
    asked = {"cpu": "500m", "memory": "200Mi"}
    check_scopes(
        kube, namespace, "BestEffort", sized("a", {}), sized("b", asked, asked), {"pods": "5"}
    )


@pytest.mark.upstream(
    "[sig-api-machinery] ResourceQuota should verify ResourceQuota with terminating scopes. [Conformance]",
    needs="C",
)
def test_terminating(kube: Client, namespace: str) -> None:
    asked = {"cpu": "500m", "memory": "200Mi"}
    ends = sized("a", asked, asked, activeDeadlineSeconds=3600)
    pods = f"/api/v1/namespaces/{namespace}/pods"
    hard = {"pods": "5"}
    kube.create(quotas(namespace), quota("ending", hard, scopes=["Terminating"]))
    kube.create(quotas(namespace), quota("staying", hard, scopes=["NotTerminating"]))
    for body, counts in ((ends, "ending"), (sized("b", asked, asked), "staying")):
        kube.create(pods, body)
        for name in ("ending", "staying"):
            uses(kube, f"{quotas(namespace)}/{name}", {"pods": "1" if name == counts else "0"})
        kube.delete(f"{pods}/{body['metadata']['name']}", gracePeriodSeconds=0)
        uses(kube, f"{quotas(namespace)}/{counts}", {"pods": "0"})
