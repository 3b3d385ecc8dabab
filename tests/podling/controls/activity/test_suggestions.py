import pytest

from podling.controlplane.apiserver.authorization.authz import Attributes
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from podling.controls.activity import usage
from tests.controlplane.apiserver.api import config_map
from tests.podling.controls.controlled import (
    CONTROLS,
    MAPS,
    OPERATOR,
    acting_as,
    running_replicas,
)

RBAC = "/apis/rbac.authorization.k8s.io/v1"
RESTRICTED = User(OPERATOR.name, (AUTHENTICATED,))


@pytest.fixture
async def cluster():
    async with running_replicas() as replicas:
        yield replicas


async def suggested(cluster, query=""):
    return (await cluster.admin.get(f"{CONTROLS}rbac?user=operator{query}")).json


def rules(suggestion):
    return {
        (role["metadata"].get("namespace", ""), *map(",".join, rule.values()))
        for role in suggestion["items"]
        for rule in role.get("rules", ())
    }


async def work(cluster, user, name):
    """Use both servers, and return the status of each request."""
    one, other = (acting_as(each, user) for each in cluster.servers)
    role = {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]}
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"}
    own = f"{RBAC}/namespaces/default"
    replies = [
        await one.get("/apis"),
        await one.get("/metrics"),
        await one.get("/api/v1/configmaps"),
        await other.get(MAPS),
        await other.get("/api/v1/namespaces/default"),
        await other.apply(f"{MAPS}/{name}", config_map(name)),
        await one.post(f"{own}/roles", {"metadata": {"name": name}, "rules": [role]}),
        await one.post(f"{own}/rolebindings", {"metadata": {"name": name}, "roleRef": reference}),
    ]
    return {reply.status for reply in replies}


async def test_the_suggestion_is_the_least_with_which_the_client_works_again(cluster):
    assert await work(cluster, OPERATOR, "first") == {200, 201}
    suggestion = await suggested(cluster)
    assert rules(suggestion) == {
        ("", "/metrics", "get"),
        ("", "", "configmaps", "list"),
        ("", "", "namespaces", "get"),
        ("default", "", "configmaps", "create,patch"),
        ("default", "", "secrets", "get"),
        ("default", "rbac.authorization.k8s.io", "rolebindings,roles", "create"),
        ("default", "rbac.authorization.k8s.io", "view", "clusterroles", "bind"),
    }
    assert await work(cluster, RESTRICTED, "second") == {200, 403}
    for obj in suggestion["items"]:
        scope = "" if obj["kind"].startswith("Cluster") else "/namespaces/default"
        await cluster.admin.create(f"{RBAC}{scope}/{obj['kind'].lower()}s", obj)
    assert await work(cluster, RESTRICTED, "third") == {200, 201}


async def test_options_narrow_and_widen_the_suggestion(cluster):
    await cluster.client.get(f"{MAPS}/a", user_agent="manager/v1")
    await cluster.client.get("/api/v1/nodes", user_agent="suite")
    await acting_as(cluster.admin, RESTRICTED).get("/api/v1/pods")
    named = await suggested(cluster, "&userAgent=manager&resourceNames=true")
    assert rules(named) == {("default", "", "a", "configmaps", "get")}
    assert (await suggested(cluster))["warnings"] == ["denied, and left out: list pods"]
    assert rules(await suggested(cluster, "&clusterWide=true&includeDenied=true")) == {
        ("", "", "configmaps", "get"),
        ("", "", "nodes,pods", "list"),
    }
    await cluster.admin.delete(f"{CONTROLS}rbac?user=operator")
    assert "no request of 'operator' is recorded" in (await suggested(cluster))["message"]


def test_lists_are_counted_for_a_bounded_number_of_users():
    record = usage.Usage(lambda: 0.0)
    for number in range(usage.CLIENTS_MAX + 10):
        record.note(Attributes(User(f"user-{number}"), "list", "", True, "", "pods"), True)
        record.note(Attributes(OPERATOR, "watch", "", True, "", "pods"), True)
    assert len(record.lists) == usage.CLIENTS_MAX
    assert record.lists[OPERATOR.name] == usage.CLIENTS_MAX + 10


def test_a_flood_is_bounded_and_does_not_displace_other_clients():
    record = usage.Usage(lambda: 0.0)
    record.note(Attributes(OPERATOR, "get", "/metrics"), True)
    for number in range(usage.USES_MAX + 10):
        record.note(Attributes(User("eve"), "get", f"/{number}"), False)
    assert sum(map(len, record.clients.values())) <= usage.USES_MAX
    assert record.has_overflowed
    assert OPERATOR.name in {user for user, _ in record.clients}


async def test_a_streaming_list_also_counts_as_a_list(cluster):
    await cluster.client.watch(f"{MAPS}?sendInitialEvents=true&resourceVersionMatch=NotOlderThan")
    assert rules(await suggested(cluster)) == {("default", "", "configmaps", "list,watch")}


async def test_a_star_in_a_url_does_not_become_a_wildcard(cluster):
    for path in ("/apis/*/v1/*", "/api/v1/*", "/*", MAPS):
        await cluster.client.get(path)
    everything = await suggested(cluster, "&includeDenied=true")
    assert rules(everything) == {("default", "", "configmaps", "list")}


async def test_the_recent_requests_of_one_user_are_given_once(cluster):
    one = cluster.servers[0]

    async def recent(user="operator"):
        return (await one.post(f"{CONTROLS}rbac/recent?user={user}", {})).json["requests"]

    operator = acting_as(one, OPERATOR)
    await operator.get("/apis")
    assert await recent() == []
    for path in ("/version", f"{MAPS}/a", f"{MAPS}/a", "/apis/coordination.k8s.io/v1/leases"):
        await operator.get(path)
    await one.get(MAPS)
    assert await recent() == ["get /configmaps/default/a", "get /version"]
    assert await recent() == []
    await operator.get("/apis")
    assert await recent("another") == []
