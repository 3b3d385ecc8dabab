"""Admission webhooks: denying requests, mutating them, and timing out."""

import time
from contextlib import AbstractContextManager

import pytest

from podling.tools.conformance.admission import (
    ALLOWED,
    MUTATING,
    VALIDATING,
    denial,
    mutation,
    registered,
    webhook,
)
from podling.tools.conformance.client import Client, Json, StatusError
from podling.tools.conformance.custom_resources import CRDS, defined, definition, version
from podling.tools.conformance.workloads import NOWHERE, pod

STAGES = {"start": "yes", "stage-1": "yes", "stage-2": "yes"}


def add_stage(request: Json) -> Json:
    """A webhook that adds the next missing stage to a ConfigMap whose data contains `start`."""
    data = request["object"].get("data", {})
    missing = [stage for stage in STAGES if stage not in data]
    if "start" in missing or not missing:
        return ALLOWED
    return mutation({"op": "add", "path": f"/data/{missing[0]}", "value": "yes"})


def named(name: str, **data: str) -> Json:
    return {"metadata": {"name": name}, "data": data}


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should be able to deny attaching pod [Conformance]",
    needs="W",
)
def test_deny_attaching(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/pods"
    kube.create(path, {"metadata": {"name": "a"}, "spec": pod(**NOWHERE)})
    hook = webhook("pods/attach", "CONNECT")
    with (
        registered(kube, VALIDATING, namespace, lambda _: denial("hands off"), hook),
        pytest.raises(StatusError, match="denied the request: hands off"),
    ):
        kube.create(f"{path}/a/attach", {}, stdout=True)


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should be able to deny custom resource creation, update and deletion [Conformance]",
    needs="W",
)
def test_deny_custom_resources(kube: Client, namespace: str) -> None:
    def judge(request: Json) -> Json:
        judged = request.get("object") or request["oldObject"]
        return denial("bad data") if judged.get("data") == request["operation"] else ALLOWED

    with defined(kube, scope="Namespaced") as things:
        path = things.path(namespace=namespace)
        hook = webhook(things.plural, "CREATE", "UPDATE", "DELETE", group=things.group)
        with registered(kube, VALIDATING, namespace, judge, hook):
            with pytest.raises(StatusError, match="denied the request: bad data"):
                kube.create(path, things.new("a", data="CREATE"))
            kube.create(path, things.new("a", data="DELETE"))
            with pytest.raises(StatusError, match="denied the request: bad data"):
                kube.patch(f"{path}/a", {"data": "UPDATE"})
            with pytest.raises(StatusError, match="denied the request: bad data"):
                kube.delete(f"{path}/a")
            kube.patch(f"{path}/a", {"data": "fine"})
            kube.delete(f"{path}/a")
            assert not kube.exists(f"{path}/a")


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should deny crd creation [Conformance]",
    needs="W",
)
def test_deny_definitions(kube: Client, namespace: str) -> None:
    body = definition()
    body["metadata"]["labels"] = {"of": namespace}
    ours = {"matchLabels": {"of": namespace}}
    hook = webhook(
        "customresourcedefinitions", "CREATE", group="apiextensions.k8s.io", objectSelector=ours
    )
    with (
        registered(kube, VALIDATING, namespace, lambda _: denial("kinds enough"), hook),
        pytest.raises(StatusError, match="denied the request: kinds enough"),
    ):
        kube.create(CRDS, body)
    assert not kube.exists(f"{CRDS}/{body['metadata']['name']}")


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should honor timeout [Conformance]",
    needs="W",
)
def test_timeout(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/configmaps"

    def dawdle(_: Json) -> Json:
        time.sleep(2)
        return ALLOWED

    def slow(**fields: object) -> AbstractContextManager[str]:
        return registered(
            kube, VALIDATING, namespace, dawdle, webhook("configmaps", "CREATE", **fields)
        )

    with (
        slow(timeoutSeconds=1),
        pytest.raises(StatusError, match=r"\?timeout=1s.*(deadline exceeded|timeout)"),
    ):
        kube.create(path, named("late"))
    assert not kube.exists(f"{path}/late")
    for name, fields in {
        "ignored": {"timeoutSeconds": 1, "failurePolicy": "Ignore"},
        "in-time": {"timeoutSeconds": 10},
        "in-time-by-default": {},
    }.items():
        with slow(**fields):
            kube.create(path, named(name))


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should unconditionally reject operations on fail closed webhook [Conformance]",
    needs="W",
)
def test_fail_closed(kube: Client, namespace: str) -> None:
    unreachable = {"url": "https://127.0.0.1:1/"}
    hook = webhook("configmaps", "CREATE", failurePolicy="Fail", clientConfig=unreachable)
    with (
        registered(kube, VALIDATING, namespace, lambda _: ALLOWED, hook),
        pytest.raises(StatusError, match="failed calling webhook") as error,
    ):
        kube.create(f"/api/v1/namespaces/{namespace}/configmaps", named("a"))
    assert (error.value.code, error.value.reason) == (500, "InternalError")


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should mutate configmap [Conformance]",
    needs="W",
)
def test_mutate_in_order(kube: Client, namespace: str) -> None:
    hooks = [webhook("configmaps", "CREATE") for _ in range(2)]
    with registered(kube, MUTATING, namespace, add_stage, *hooks):
        made = kube.create(f"/api/v1/namespaces/{namespace}/configmaps", named("a", start="yes"))
    assert made["data"] == STAGES


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should mutate everything except 'skip-me' configmaps [Conformance]",
    needs="W",
)
def test_match_conditions(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    others = [{"name": "others", "expression": "object.metadata.name != 'skip-me'"}]
    with registered(
        kube,
        MUTATING,
        namespace,
        add_stage,
        webhook("configmaps", "CREATE", matchConditions=others),
    ):
        assert "stage-1" in kube.create(path, named("a", start="yes"))["data"]
        assert "stage-1" not in kube.create(path, named("skip-me", start="yes"))["data"]


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should mutate custom resource [Conformance]",
    needs="W",
)
def test_mutate_custom_resources(kube: Client, namespace: str) -> None:
    with defined(kube, scope="Namespaced") as things:
        hooks = [webhook(things.plural, "CREATE", group=things.group) for _ in range(2)]
        with registered(kube, MUTATING, namespace, add_stage, *hooks):
            made = kube.create(
                things.path(namespace=namespace), things.new("a", data={"start": "yes"})
            )
    assert made["data"] == STAGES


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should mutate custom resource with different stored version [Conformance]",
    needs="W",
)
def test_mutate_another_version_than_stored(kube: Client, namespace: str) -> None:
    def store_the_other(crd: Json) -> None:
        for one in crd["spec"]["versions"]:
            one["storage"] = not one["storage"]

    with defined(kube, version("v1"), version("v2"), scope="Namespaced") as things:
        hook = webhook(things.plural, "CREATE", "UPDATE", group=things.group)
        with registered(kube, MUTATING, namespace, add_stage, hook):
            path = things.path("v1", namespace)
            assert "stage-1" in kube.create(path, things.new("a", data={"start": "yes"}))["data"]
            kube.update_on_conflict(things.crd, store_the_other)
            patched = kube.patch(f"{things.path('v2', namespace)}/a", {"data": {"more": "yes"}})
            assert patched["data"] == {**STAGES, "more": "yes"}
            assert kube.get(f"{path}/a")["data"] == patched["data"]


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should mutate custom resource with pruning [Conformance]",
    needs="W",
)
def test_prune_after_mutation(kube: Client, namespace: str) -> None:
    known = {"start": {"type": "string"}, "stage-1": {"type": "string"}}
    schema = {"type": "object", "properties": {"data": {"type": "object", "properties": known}}}
    with defined(kube, version(schema=schema), scope="Namespaced") as things:
        hooks = [webhook(things.plural, "CREATE", group=things.group) for _ in range(2)]
        with registered(kube, MUTATING, namespace, add_stage, *hooks):
            made = kube.create(
                things.path(namespace=namespace), things.new("a", data={"start": "yes"})
            )
    assert made["data"] == {"start": "yes", "stage-1": "yes"}


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should be able to deny pod and configmap creation [Conformance]",
    needs="W",
)
def test_deny_pods_and_config_maps(kube: Client, namespace: str) -> None:
    pods, maps = (f"/api/v1/namespaces/{namespace}/{each}" for each in ("pods", "configmaps"))

    def judge(request: Json) -> Json:
        if request["name"] == "hanging":
            time.sleep(4)
        judged = request["object"]
        is_unwanted = "unwanted" in (*judged.get("data", ()), request["name"])
        return denial("it is unwanted") if is_unwanted else ALLOWED

    hooks = webhook("pods", "CREATE", timeoutSeconds=3), webhook("configmaps", "CREATE", "UPDATE")
    with registered(kube, VALIDATING, namespace, judge, *hooks):
        for name, error in (("unwanted", "it is unwanted"), ("hanging", "deadline|timeout")):
            with pytest.raises(StatusError, match=f"webhook.*({error})"):
                kube.create(pods, {"metadata": {"name": name}, "spec": pod(**NOWHERE)})
            assert not kube.exists(f"{pods}/{name}")
        with pytest.raises(StatusError, match="it is unwanted"):
            kube.create(maps, named("a", unwanted="yes"))
        kube.create(maps, named("a", wanted="yes"))
        with pytest.raises(StatusError, match="it is unwanted"):
            kube.update_on_conflict(f"{maps}/a", lambda it: it["data"].update(unwanted="yes"))
        with pytest.raises(StatusError, match="it is unwanted"):
            kube.patch(f"{maps}/a", {"data": {"unwanted": "yes"}})
        # The namespace selector leaves out every other namespace.
        other = "/api/v1/namespaces/default/configmaps"
        kube.create(other, named(namespace, unwanted="yes"), dryRun="All")


@pytest.mark.upstream(
    "[sig-api-machinery] AdmissionWebhook [Privileged:ClusterAdmin] should mutate pod and apply defaults after mutation [Conformance]",
    needs="W",
)
def test_defaults_after_mutation(kube: Client, namespace: str) -> None:
    added = [{"name": "added", "image": "added"}]
    injected = mutation({"op": "add", "path": "/spec/initContainers", "value": added})
    body = {"metadata": {"name": "a"}, "spec": pod(**NOWHERE)}
    with registered(kube, MUTATING, namespace, lambda _: injected, webhook("pods", "CREATE")):
        made = kube.create(f"/api/v1/namespaces/{namespace}/pods", body)
    [container] = made["spec"]["initContainers"]
    assert (container["name"], container["terminationMessagePolicy"]) == ("added", "File")
