"""What callers may do follows from roles, bindings and pods, at once and on every server."""

from collections.abc import AsyncIterator

import pytest
from msgspec.structs import replace

from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.controlplane.apiserver.users import AUTHENTICATED, NODES, User
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import (
    ADMIN,
    CONFIG_MAPS,
    PODS,
    Api,
    Ids,
    config_map,
    running_api,
)
from tests.manifests import pod

pytestmark = pytest.mark.whole_api

RBAC = "/apis/rbac.authorization.k8s.io/v1"
ROLES, BINDINGS = f"{RBAC}/namespaces/default/roles", f"{RBAC}/namespaces/default/rolebindings"
JANE = User("jane", (AUTHENTICATED,))
NODE = User("system:node:n1", (NODES, AUTHENTICATED))


def role(name: str, *resources: str) -> Object:
    rule = {"apiGroups": [""], "resources": list(resources), "verbs": ["get", "list"]}
    return {"metadata": {"name": name}, "rules": [rule]}


def binding(name: str, ref: str, user: str = "jane") -> Object:
    """`ref` is `KIND/NAME`."""
    kind, _, of = ref.partition("/")
    return {
        "metadata": {"name": name},
        "roleRef": {"kind": kind, "name": of},
        "subjects": [{"kind": "User", "name": user}],
    }


@pytest.fixture
async def another(api: Api) -> AsyncIterator[Api]:
    """A second server on the same store."""
    async with running_api(api.storage, ids=Ids("other")) as other:
        yield other


@pytest.mark.parametrize(("allowed", "status"), [("bindings", 201), ("pods/binding", 403)])
async def test_the_resource_bindings_is_authorized_by_its_own_name(api, allowed, status):
    await api.create(PODS, pod("a"))
    binder = role("binder", allowed)
    binder["rules"][0]["verbs"] = ["create"]
    await api.create(ROLES, binder)
    await api.create(BINDINGS, binding("jane", "Role/binder"))
    api.user = JANE
    body = {"metadata": {"name": "a"}, "target": {"name": "n1"}}
    assert (await api.post("/api/v1/namespaces/default/bindings", body)).status == status


async def test_a_binding_counts_on_every_server_at_once(api: Api, another: Api) -> None:
    another.user = JANE
    assert (await another.get(CONFIG_MAPS)).status == 403
    await api.create(BINDINGS, binding("jane", "ClusterRole/view"))
    assert (await another.get(CONFIG_MAPS)).status == 200
    assert (await another.get("/api/v1/namespaces/kube-system/configmaps")).status == 403
    await api.delete(f"{BINDINGS}/jane")
    await another.reached()
    assert (await another.get(CONFIG_MAPS)).status == 403


async def test_a_node_reads_what_its_pods_need_and_no_more(api: Api, another: Api) -> None:
    await api.create(CONFIG_MAPS, config_map("wanted"))
    await api.create(CONFIG_MAPS, config_map("other"))
    another.user = NODE
    assert (await another.get(f"{CONFIG_MAPS}/wanted")).status == 403
    volume = {"name": "v", "configMap": {"name": "wanted"}}
    await api.create(PODS, pod("a", nodeName="n1", volumes=[volume]))
    assert (await another.get(f"{CONFIG_MAPS}/wanted")).status == 200
    assert (await another.get(f"{CONFIG_MAPS}/other")).status == 403


async def test_a_node_writes_its_own_node_only(api: Api) -> None:
    api.user = NODE
    await api.create("/api/v1/nodes", {"metadata": {"name": "n1"}})
    refused = await api.post("/api/v1/nodes", {"metadata": {"name": "n2"}})
    assert refused.status == 403
    assert refused.json["message"] == (
        'nodes "n2" is forbidden: node "n1" is not allowed to modify node "n2"'
    )
    assert (await api.post(PODS, pod("a"))).status == 403


async def test_no_user_grants_more_than_they_hold(api: Api) -> None:
    await api.create(BINDINGS, binding("jane", "ClusterRole/admin"))
    api.user = JANE
    await api.create(ROLES, role("reader", "secrets"))
    await api.create(BINDINGS, binding("bob", "Role/reader", "bob"))
    refused = [
        await api.post(ROLES, role("nodes", "nodes")),
        await api.patch(f"{ROLES}/reader", {"rules": role("", "nodes")["rules"]}),
        await api.post(BINDINGS, binding("all", "ClusterRole/cluster-admin")),
    ]
    assert [reply.status for reply in refused] == [403, 403, 403]
    for reply in refused:
        assert "attempting to grant RBAC permissions not currently held" in reply.json["message"]


async def test_acting_as_another_takes_the_right_to_and_gives_theirs(api: Api) -> None:
    async def list_as(user: User, impersonated: User) -> int:
        request = replace(api.request("GET", CONFIG_MAPS), user=user, impersonated=impersonated)
        return (await api.core.handler.handle(request)).status

    await api.create(BINDINGS, binding("bob", "ClusterRole/view", "bob"))
    assert await list_as(ADMIN, User("bob")) == 200
    assert await list_as(ADMIN, User("eve")) == 403
    assert await list_as(JANE, User("bob")) == 403


async def test_a_server_that_starts_gives_back_what_was_taken_from_the_default_roles(
    api: Api,
) -> None:
    paths = [f"{RBAC}/{each}/system:basic-user" for each in ("clusterroles", "clusterrolebindings")]
    await api.patch(paths[0], {"rules": []})
    await api.delete(paths[1])
    async with running_api(api.storage, ids=Ids("other")) as again:
        role, binding = [(await again.get(path)).json for path in paths]
        assert role["rules"]
        assert binding["metadata"]["uid"].startswith("other")


async def test_a_server_that_starts_knows_the_roles_in_the_store() -> None:
    storage = MemoryStorage()
    async with running_api(storage) as api:
        await api.create(BINDINGS, binding("jane", "ClusterRole/view"))
    async with running_api(storage, ids=Ids("other")) as again:
        again.user = JANE
        assert (await again.get(CONFIG_MAPS)).status == 200


async def allow(api: Api, verb: str, *names: str) -> None:
    """Let Jane do that to any resource of the namespace, and go on as her."""
    api.user = ADMIN
    rule = {"apiGroups": ["*"], "resources": ["*"], "verbs": [verb], "resourceNames": names}
    await api.create(ROLES, {"metadata": {"name": verb}, "rules": [rule]})
    await api.create(BINDINGS, binding(verb, f"Role/{verb}"))
    api.user = JANE


@pytest.mark.parametrize("verb", ["patch", "update"])
async def test_a_write_that_creates_needs_the_permission_to_create(api: Api, verb: str) -> None:
    url = "/apis/coordination.k8s.io/v1/namespaces/default/leases/a"
    write = api.apply if verb == "patch" else api.put
    await allow(api, verb)
    refused = await write(url, {"metadata": {"name": "a"}})
    assert refused.status == 403
    assert 'User "jane" cannot create resource "leases"' in refused.json["message"]
    await allow(api, "create", "a")
    assert (await write(url, {"metadata": {"name": "a"}})).status == 201


async def test_a_field_selector_does_not_name_the_object_of_a_creation(api: Api) -> None:
    await allow(api, "create", "mine")
    url = f"{CONFIG_MAPS}?fieldSelector=metadata.name=mine"
    assert (await api.post(url, config_map("other"))).status == 403


async def test_the_permission_to_watch_does_not_open_a_proxy(api: Api) -> None:
    await allow(api, "watch")
    reply = await api.post("/api/v1/watch/namespaces/default/pods/a/proxy/x", b"x")
    assert reply.status == 405


async def test_a_custom_kind_called_namespaces_is_authorised_in_its_namespace(api: Api) -> None:
    await allow(api, "get")
    reply = await api.get("/apis/example.com/v1/namespaces/kube-system/namespaces/default")
    assert reply.status == 403
