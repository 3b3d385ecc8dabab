"""A driver may write the statuses of only its own devices."""

from dataclasses import replace

import pytest

from podling.controlplane.apiserver.users import User
from podling.kube import versions
from tests.controlplane.apiserver.api import CONFIG

pytestmark = pytest.mark.whole_api

CLAIMS = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces/default"
STATUS = f"{CLAIMS}/gpu/status"
ACCOUNT = "system:serviceaccount:default:driver"
OWN = {"driver": "own.example.com", "pool": "p", "device": "d"}
OTHER = OWN | {"driver": "other.example.com"}


async def become_driver(api, verb, node="a"):
    """Allocate a claim on node a, with a device status of another driver."""
    request = {"name": "r", "exactly": {"deviceClassName": "gpu", "count": 2}}
    named = {"metadata": {"name": "gpu"}}
    await api.create(CLAIMS, named | {"spec": {"devices": {"requests": [request]}}})
    on_a = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["a"]}]}
    allocation = {
        "devices": {"results": [device | {"request": "r"} for device in (OWN, OTHER)]},
        "nodeSelector": {"nodeSelectorTerms": [on_a]},
    }
    reply = await api.patch(STATUS, {"status": {"allocation": allocation, "devices": [OTHER]}})
    assert reply.status == 200, reply.body
    writes = {
        "apiGroups": ["resource.k8s.io"],
        "resources": ["resourceclaims/status"],
        "verbs": ["*"],
    }
    own = {
        "resources": ["resourceclaims/driver"],
        "resourceNames": [OWN["driver"]],
        "verbs": [verb],
    }
    await api.create(f"{RBAC}/roles", named | {"rules": [writes, writes | own]})
    binding = {
        "roleRef": {"kind": "Role", "name": "gpu"},
        "subjects": [{"kind": "User", "name": ACCOUNT}],
    }
    await api.create(f"{RBAC}/rolebindings", named | binding)
    await api.reached()
    api.user = User(ACCOUNT, (), extra={"authentication.kubernetes.io/node-name": (node,)})


@pytest.mark.parametrize(
    ("verb", "node", "code"),
    [
        ("associated-node:patch", "a", 200),
        ("associated-node:patch", "b", 422),
        ("arbitrary-node:patch", "a", 200),
        ("arbitrary-node:patch", "b", 200),
        ("arbitrary-node:update", "a", 422),
    ],
)
async def test_the_verb_says_from_which_nodes_a_driver_may_write(api, verb, node, code):
    await become_driver(api, verb, node)
    assert (await api.patch(STATUS, {"status": {"devices": [OWN, OTHER]}})).status == code


async def test_the_status_of_another_driver_goes_only_with_the_allocation(api):
    await become_driver(api, "arbitrary-node:patch", "b")
    message = (await api.patch(STATUS, {"status": {"devices": [OWN]}})).json["message"]
    assert 'resource="resourceclaims/driver", verb="[arbitrary-node:patch]"' in message
    assert OTHER["driver"] in message
    assert (
        await api.patch(STATUS, {"status": {"allocation": None, "devices": None}})
    ).status == 200


@pytest.mark.parametrize(("version", "is_off"), [("1.35", True), ("1.36", False)])
def test_earlier_versions_ask_for_no_permission(version, is_off):
    config = replace(CONFIG, kubernetes=versions.parse(version))
    assert ("DeviceStatusAccess" in config.plugins_off) == is_off
