"""Scale, binding, pod logs, and what is not served."""

import pytest

from podling.kube import kinds
from podling.kube.kinds import REPLICATION_CONTROLLER, STATEFUL_SET, Kind
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import PODS, Api
from tests.controlplane.apiserver.catalogue import CATALOGUE
from tests.controlplane.apiserver.custom_resources.definitions import definition
from tests.controlplane.apiserver.smallest import smallest
from tests.manifests import pod

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
WEB: Object = {
    "metadata": {"name": "web"},
    "spec": {
        "replicas": 2,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {"containers": [{"name": "web", "image": "nginx"}]},
        },
    },
}
NODE: Object = {
    "metadata": {"name": "node-1"},
    "status": {
        "addresses": [{"type": "InternalIP", "address": "127.9.64.1"}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}},
    },
}


async def test_a_deployment_is_scaled(api: Api) -> None:
    await api.create(DEPLOYMENTS, WEB)
    scale = (await api.get(f"{DEPLOYMENTS}/web/scale")).json
    assert (scale["kind"], scale["apiVersion"]) == ("Scale", "autoscaling/v1")
    assert scale["spec"] == {"replicas": 2}
    assert scale["status"]["selector"] == "app=web"
    patched = await api.patch(f"{DEPLOYMENTS}/web/scale", {"spec": {"replicas": 5}})
    assert patched.json["spec"] == {"replicas": 5}
    put = await api.put(f"{DEPLOYMENTS}/web/scale", {**patched.json, "spec": {"replicas": 3}})
    assert put.status == 200, put.body
    web = (await api.get(f"{DEPLOYMENTS}/web")).json
    assert web["spec"]["replicas"] == 3
    assert web["metadata"]["generation"] == 3
    stale = await api.put(f"{DEPLOYMENTS}/web/scale", {**scale, "spec": {"replicas": 9}})
    assert (stale.status, stale.json["reason"]) == (409, "Conflict")


@pytest.mark.parametrize("kind", [STATEFUL_SET, REPLICATION_CONTROLLER], ids=str)
async def test_others_scale_in_the_same_way(api: Api, kind: Kind) -> None:
    await api.create(kind.path("default"), smallest(kind))
    path = kind.path("default", "a", "scale")
    assert (await api.get(path)).json["status"] == {"replicas": 0, "selector": "app=a"}
    patched = await api.patch(path, {"spec": {"replicas": 5}})
    assert patched.json["spec"] == {"replicas": 5}


@pytest.mark.parametrize(
    ("body", "status"),
    [
        ({"spec": {"replicas": -1}}, 422),
        ({"spec": {"replicas": "three"}}, 422),
        (b"{", 400),
        (b"[]", 400),
    ],
)
async def test_a_bad_scale_is_a_status(api: Api, body: object, status: int) -> None:
    await api.create(DEPLOYMENTS, WEB)
    reply = await api.patch(f"{DEPLOYMENTS}/web/scale", body)
    assert (reply.status, reply.json["kind"]) == (status, "Status")
    assert (await api.get(f"{DEPLOYMENTS}/web")).json["spec"]["replicas"] == 2


async def test_a_pod_is_bound_once(api: Api) -> None:
    await api.create(PODS, pod("a"))
    binding = {
        "apiVersion": "v1",
        "kind": "Binding",
        "metadata": {"name": "a"},
        "target": {"apiVersion": "v1", "kind": "Node", "name": "node-1"},
    }
    reply = await api.post(f"{PODS}/a/binding", binding)
    assert (reply.status, reply.json["status"]) == (201, "Success")
    bound = (await api.get(f"{PODS}/a")).json
    assert bound["spec"]["nodeName"] == "node-1"
    conditions = {one["type"]: one["status"] for one in bound["status"]["conditions"]}
    assert conditions["PodScheduled"] == "True"
    again = await api.post(f"{PODS}/a/binding", binding)
    assert (again.status, again.json["reason"]) == (409, "Conflict")
    assert 'already assigned to node "node-1"' in again.json["message"]


@pytest.mark.parametrize(
    ("body", "status"),
    [
        ({}, 400),
        ({"target": {}}, 422),
        ({"metadata": {"name": "b"}, "target": {"name": "node-1"}}, 400),
        ({"kind": "Pod", "target": {"name": "node-1"}}, 400),
    ],
)
async def test_a_bad_binding_is_a_status(api: Api, body: object, status: int) -> None:
    await api.create(PODS, pod("a"))
    reply = await api.post(f"{PODS}/a/binding", body)
    assert (reply.status, reply.json["kind"]) == (status, "Status"), reply.body


BINDINGS = "/api/v1/namespaces/default/bindings"


async def test_the_resource_bindings_binds_the_pod_that_the_body_names(api):
    await api.create(PODS, pod("a"))
    binding = {"metadata": {"name": "a"}, "target": {"name": "node-1"}}
    assert (await api.post(f"{BINDINGS}?dryRun=All", binding)).status == 201
    reply = await api.post(BINDINGS, binding)
    assert (reply.status, reply.json["status"]) == (201, "Success")
    assert (await api.get(f"{PODS}/a")).json["spec"]["nodeName"] == "node-1"
    assert (await api.post(BINDINGS, binding)).status == 409
    assert (await api.get(BINDINGS)).status == 405
    assert (await api.get("/api/v1")).json["resources"][0] == {
        "name": "bindings",
        "singularName": "binding",
        "namespaced": True,
        "kind": "Binding",
        "verbs": ["create"],
    }


@pytest.mark.parametrize(
    ("metadata", "status"),
    [
        ({}, 400),
        ({"name": "a/b"}, 400),
        ({"name": "a", "namespace": "b"}, 400),
        ({"name": "b"}, 404),
    ],
)
async def test_a_binding_must_name_a_pod_of_its_namespace(api, metadata, status):
    await api.create(PODS, pod("a"))
    reply = await api.post(BINDINGS, {"metadata": metadata, "target": {"name": "node-1"}})
    assert reply.status == status


async def test_an_unknown_subresource_is_not_found(api: Api) -> None:
    await api.create(PODS, pod("a"))
    assert (await api.get(f"{PODS}/a/nonsense")).status == 404


METHODS = {"get": "GET", "create": "POST", "update": "PUT", "patch": "PATCH", "delete": "DELETE"}


async def test_discovery_lists_every_subresource_that_is_served_and_of_no_other(
    api: Api,
) -> None:
    for resource in CATALOGUE:
        kind = resource.kind
        version = kind.path().removesuffix(f"/{kind.plural}")
        listed = {each["name"] for each in (await api.get(version)).json["resources"]}
        for part in resource.subresources.values():
            path = kind.path("default", "none", part.name)
            statuses = {(await api.ask(METHODS[verb], path)).status for verb in part.verbs}
            assert (f"{kind.plural}/{part.name}" in listed) == (501 not in statuses), path


async def logged_pod(api: Api, **spec: object) -> None:
    await api.create("/api/v1/nodes", NODE)
    await api.patch("/api/v1/nodes/node-1/status", {"status": NODE["status"]})
    await api.create(PODS, pod("a", **spec))
    await api.post(f"{PODS}/a/binding", {"target": {"name": "node-1"}})


async def test_a_log_comes_from_the_pods_node(api: Api) -> None:
    await logged_pod(api)
    api.node_logs.lines = [b"one\n", b"two\n"]
    reply = await api.get(f"{PODS}/a/log?tailLines=2&timestamps=true&follow=true&limitBytes=100")
    assert (reply.status, reply.content_type, reply.body) == (200, "text/plain", b"one\ntwo\n")
    ((address, path, query),) = api.node_logs.asked
    assert (address.host, address.port) == ("127.9.64.1", 10250)
    assert path == "/containerLogs/default/a/main"
    assert query == {
        "tailLines": "2", "timestamps": "true", "follow": "true", "limitBytes": "100"
    }  # fmt: skip
    assert api.node_logs.open_now == 0


@pytest.mark.parametrize(
    ("query", "status", "words"),
    [
        ("container=other", 400, "container other is not valid"),
        ("tailLines=many", 400, "tailLines"),
        ("tailLines=-1", 422, "tailLines"),
        ("sinceSeconds=0", 422, "sinceSeconds"),
        ("sinceTime=yesterday", 400, "sinceTime"),
    ],
)
async def test_a_bad_question_for_a_log_is_a_status(
    api: Api, query: str, status: int, words: str
) -> None:
    await logged_pod(api)
    reply = await api.get(f"{PODS}/a/log?{query}")
    assert (reply.status, reply.json["kind"]) == (status, "Status")
    assert words in reply.json["message"]
    assert not api.node_logs.asked


async def test_one_of_several_containers_must_be_named(api: Api) -> None:
    containers = [{"name": name, "image": "x"} for name in ("one", "two")]
    await logged_pod(api, containers=containers)
    reply = await api.get(f"{PODS}/a/log")
    assert reply.status == 400
    assert "choose one of: [one two]" in reply.json["message"]
    assert (await api.get(f"{PODS}/a/log?container=two")).status == 200


async def test_a_pod_without_node_has_no_log(api: Api) -> None:
    await api.create(PODS, pod("a"))
    reply = await api.get(f"{PODS}/a/log")
    assert (reply.status, "does not have a host" in reply.json["message"]) == (400, True)


async def test_a_node_agent_that_cannot_help_is_reported(api: Api) -> None:
    await logged_pod(api)
    api.node_logs.status, api.node_logs.lines = 400, [b"container is waiting to start"]
    reply = await api.get(f"{PODS}/a/log")
    assert (reply.status, reply.json["message"]) == (400, "container is waiting to start")
    api.node_logs.error = ConnectionRefusedError("refused")
    reply = await api.get(f"{PODS}/a/log")
    assert reply.status == 500
    assert "node-1 at 127.9.64.1:10250 cannot be reached" in reply.json["message"]
    assert api.node_logs.open_now == 0


async def test_an_approval_changes_the_decision_and_nothing_else(api: Api) -> None:
    requests = kinds.CERTIFICATE_SIGNING_REQUEST.path()
    created = (await api.post(requests, smallest(kinds.CERTIFICATE_SIGNING_REQUEST))).json
    condition = {"type": "Approved", "status": "True", "reason": "Because", "message": "it is mine"}
    status = {"conditions": [condition], "certificate": "YQ=="}
    wanted = {**created, "spec": {**created["spec"], "usages": ["any"]}, "status": status}
    approved = (await api.put(f"{requests}/a/approval", wanted)).json
    assert approved["spec"] == created["spec"]
    [found] = approved["status"].pop("conditions")
    assert found.items() >= condition.items()
    assert approved["status"] == {}
    both = {"status": {"conditions": [condition, {**condition, "type": "Denied"}]}}
    refused = await api.patch(f"{requests}/a/approval", both)
    assert refused.status == 422
    assert "Approved and Denied conditions are mutually exclusive" in refused.json["message"]
    assert (await api.get(f"{requests}/a/approval")).json["status"]["conditions"] == [found]


@pytest.mark.parametrize(
    "kind",
    [each.kind for each in CATALOGUE if "status" in each.subresources],
    ids=lambda kind: f"{kind.kind}.{kind.version}",
)
async def test_a_write_of_the_status_ignores_the_spec(api: Api, kind: Kind) -> None:
    namespace = "default" if kind.namespaced else ""
    obj = definition() if kind == kinds.CUSTOM_RESOURCE_DEFINITION else smallest(kind)
    made = await api.create(kind.path(namespace), obj)
    path = f"{kind.path(namespace, made['metadata']['name'])}/status"
    for spec in (None, dict.fromkeys(made.get("spec", ()))):
        reply = await api.patch(path, {"spec": spec})
        assert (reply.status, reply.json.get("spec")) == (200, made.get("spec")), reply.body


STATUS_METADATA = {
    "annotations": {"a": "b"},
    "labels": {"a": "b"},
    "finalizers": ["example.com/a"],
    "ownerReferences": [{"apiVersion": "v1", "kind": "Node", "name": "a", "uid": "1"}],
}


@pytest.mark.parametrize(
    ("kind", "ignored"),
    [
        (kinds.SERVICE, set()),
        (kinds.STATEFUL_SET, set()),
        (kinds.POD, {"ownerReferences"}),
        (kinds.DEPLOYMENT, {"labels"}),
        (kinds.VOLUME_ATTACHMENT, set(STATUS_METADATA)),
    ],
)
async def test_a_write_of_the_status_changes_metadata_and_owns_just_that(
    api: Api, kind: Kind, ignored: set[str]
) -> None:
    """The cloud controller manager adds its finalizer to a Service in this way."""
    namespace = "default" if kind.namespaced else ""
    name = (await api.create(kind.path(namespace), smallest(kind)))["metadata"]["name"]
    reply = await api.patch(f"{kind.path(namespace, name)}/status", {"metadata": STATUS_METADATA})
    metadata, written = reply.json["metadata"], STATUS_METADATA.keys() - ignored
    assert {key for key, value in STATUS_METADATA.items() if metadata.get(key) == value} == written
    assert written == {
        element.removeprefix("f:")
        for entry in metadata.get("managedFields", ())
        if entry.get("subresource") == "status"
        for element in entry["fieldsV1"]["f:metadata"]
    }


@pytest.mark.parametrize(
    "metadata", [{"labels": {"a": "-"}}, {"finalizers": ["example.com/a", "example.com/late"]}]
)
async def test_the_status_is_no_way_around_the_rules_for_metadata(
    api: Api, metadata: Object
) -> None:
    claim = smallest(kinds.PERSISTENT_VOLUME_CLAIM)
    claim["metadata"]["finalizers"] = ["example.com/a"]
    await api.create(kinds.PERSISTENT_VOLUME_CLAIM.path("default"), claim)
    path = kinds.PERSISTENT_VOLUME_CLAIM.path("default", claim["metadata"]["name"])
    await api.delete(path)
    assert (await api.patch(f"{path}/status", {"metadata": metadata})).status == 422
