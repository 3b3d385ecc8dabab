"""LimitRanges: the default and the allowed resource requests of containers."""

import pytest

from podling.tools.conformance.client import Client, Json, StatusError, eventually
from podling.tools.conformance.workloads import NOWHERE, container, pod


def resources(cpu: str = "", memory: str = "", storage: str = "") -> Json:
    named = {"cpu": cpu, "memory": memory, "ephemeral-storage": storage}
    return {name: amount for name, amount in named.items() if amount}


def create_pod(
    kube: Client, namespace: str, requests: Json, limits: Json | None = None, **query: str
) -> Json:
    """Create a pod and return its container's resources after admission."""
    asked = container(resources={"requests": requests, "limits": limits or {}})
    body = {"metadata": {"generateName": "a-"}, "spec": pod(asked, **NOWHERE)}
    made = kube.create(f"/api/v1/namespaces/{namespace}/pods", body, **query)
    got: Json = made["spec"]["containers"][0]["resources"]
    return got


@pytest.mark.upstream(
    "[sig-scheduling] LimitRange should create a LimitRange with defaults and ensure pod has those defaults applied. [Conformance]",
    needs="A",
)
def test_defaults_and_limits(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/limitranges"
    most, usual = resources("500m", "500Mi", "500Gi"), resources("100m", "200Mi", "200Gi")
    limit = {
        "type": "Container",
        "min": resources("50m", "100Mi", "100Gi"),
        "max": most,
        "default": most,
        "defaultRequest": usual,
    }
    small, big = resources("10m", "50Mi", "50Gi"), resources("600m", "600Mi", "600Gi")
    with kube.watch(path) as events:
        kube.create(path, {"metadata": {"name": "a"}, "spec": {"limits": [limit]}})
        assert next(events)["type"] == "ADDED"
    assert kube.get(f"{path}/a")["spec"]["limits"] == [limit]

    eventually(
        lambda: (
            create_pod(kube, namespace, {}, dryRun="All") == {"requests": usual, "limits": most}
        ),
        "the defaults",
    )
    # A limit without a request is the request too; the default request is for those that say neither.
    partly = create_pod(kube, namespace, resources("", "150Mi", "150Gi"), resources("300m"))
    assert partly == {
        "requests": resources("300m", "150Mi", "150Gi"),
        "limits": resources("300m", "500Mi", "500Gi"),
    }
    with pytest.raises(StatusError, match="minimum cpu usage per Container is 50m"):
        create_pod(kube, namespace, small)
    with pytest.raises(StatusError, match="maximum cpu usage per Container is 500m"):
        create_pod(kube, namespace, big, big)

    less = resources("9m", "49Mi", "49Gi")
    kube.update_on_conflict(f"{path}/a", lambda found: found["spec"]["limits"][0].update(min=less))
    eventually(lambda: create_pod(kube, namespace, small), "less than the former minimum")
    with pytest.raises(StatusError, match="maximum cpu usage per Container is 500m"):
        create_pod(kube, namespace, big, big)
    kube.delete(f"{path}/a")
    eventually(lambda: create_pod(kube, namespace, big, big), "more than the former maximum")


@pytest.mark.upstream(
    "[sig-scheduling] LimitRange should list, patch and delete a LimitRange by collection [Conformance]",
    needs="A",
)
def test_collection(kube: Client, namespace: str) -> None:
    other, mine = f"{namespace}-too", {"labelSelector": f"of={namespace}"}
    kube.create("/api/v1/namespaces", {"metadata": {"name": other}})
    here, there = (f"/api/v1/namespaces/{name}/limitranges" for name in (namespace, other))
    limit = {"type": "Container", "min": resources("50m"), "max": resources("500m")}
    body = {"metadata": {"name": "a", "labels": {"of": namespace}}, "spec": {"limits": [limit]}}
    try:
        for path in (here, there):
            kube.create(path, body)
        assert len(kube.get("/api/v1/limitranges", **mine)["items"]) == 2
        change = {
            "metadata": {"labels": {"patched": "yes"}},
            "spec": {"limits": [{**limit, "max": resources("9")}]},
        }
        patched = kube.patch(f"{here}/a", change, "strategic")
        assert patched["metadata"]["labels"] == {"of": namespace, "patched": "yes"}
        assert patched["spec"]["limits"][0]["max"] == resources("9")
        kube.delete(here, **mine)
        (left,) = kube.get("/api/v1/limitranges", **mine)["items"]
        assert left["metadata"]["namespace"] == other
    finally:
        kube.delete(f"/api/v1/namespaces/{other}")
