"""Each unary method passes on its caller and its fields, and answers with a whole header."""

import base64

import bcrypt
import grpc
import pytest

from podling.controlplane.store import errors
from podling.controlplane.store.etcd.caller import Caller
from tests.controlplane.store.etcd.direct import DirectClient
from tests.controlplane.store.simulated import cluster
from tests.virtual_time import in_virtual_time

ROOT = Caller(certificate_name="root")
OLD, NEW = (
    base64.b64encode(bcrypt.hashpw(p, bcrypt.gensalt(4))).decode() for p in (b"old", b"new")
)
KEYS = {"key": b"a", "range_end": b"c"}
LEADER = {"name": b"e", "key": b"e/1f", "rev": 6, "lease": 31}
PROCLAIMED = {
    "key": b"e/1f",
    "value": b"2",
    "create_revision": 6,
    "mod_revision": 7,
    "version": 2,
    "lease": 31,
}
ALARM = {"memberID": 9, "alarm": "NOSPACE"}
# A call is a method, its request, and some fields of its response.
CALLS = [
    ("Put", {"key": b"a"}, {}),
    ("UserAdd", {"name": "root", "options": {"no_password": True}}, {}),
    ("UserGrantRole", {"user": "root", "role": "root"}, {}),
    ("AuthEnable", {}, {}),
    ("AuthStatus", {}, {"enabled": True, "authRevision": 3}),
    ("UserAdd", {"name": "anna", "hashedPassword": OLD}, {}),
    ("Authenticate", {"name": "anna", "password": "old"}, {}),
    ("UserChangePassword", {"name": "anna", "hashedPassword": NEW}, {}),
    ("Authenticate", {"name": "anna", "password": "new"}, {}),
    ("UserChangePassword", {"name": "anna", "password": "plain", "hashedPassword": OLD}, {}),
    ("Authenticate", {"name": "anna", "password": "plain"}, {}),
    ("RoleAdd", {"name": "r"}, {}),
    ("RoleGrantPermission", {"name": "r", "perm": {"permType": "WRITE", **KEYS}}, {}),
    ("RoleGet", {"role": "r"}, {"perm": [{"permType": "WRITE", **KEYS}]}),
    ("RoleRevokePermission", {"role": "r", **KEYS}, {}),
    ("RoleList", {}, {"roles": ["r"]}),
    ("UserGrantRole", {"user": "anna", "role": "r"}, {}),
    ("UserGet", {"name": "anna"}, {"roles": ["r"]}),
    ("UserRevokeRole", {"name": "anna", "role": "r"}, {}),
    ("UserList", {}, {"users": ["anna", "root"]}),
    ("RoleDelete", {"role": "r"}, {}),
    ("UserDelete", {"name": "anna"}, {}),
    ("Range", KEYS, {"count": 1}),
    ("Txn", {"success": [{"request_range": KEYS}]}, {"succeeded": True}),
    ("DeleteRange", KEYS, {"deleted": 1}),
    ("LeaseGrant", {"ID": 31, "TTL": 600}, {"ID": 31, "TTL": 600}),
    ("Lock", {"name": b"l", "lease": 31}, {"key": b"l/1f"}),
    ("LeaseTimeToLive", {"ID": 31}, {"ID": 31, "grantedTTL": 600, "keys": []}),
    ("LeaseTimeToLive", {"ID": 31, "keys": True}, {"keys": [b"l/1f"]}),
    ("LeaseLeases", {}, {"leases": [{"ID": 31}]}),
    ("Unlock", {"key": b"l/1f"}, {}),
    ("Campaign", {"name": b"e", "lease": 31, "value": b"1"}, {"leader": LEADER}),
    ("Proclaim", {"leader": LEADER, "value": b"2"}, {}),
    ("Leader", {"name": b"e"}, {"kv": PROCLAIMED}),
    ("Resign", {"leader": LEADER}, {}),
    ("LeaseRevoke", {"ID": 31}, {}),
    ("Put", {"key": b"a"}, {}),
    ("Compact", {"revision": 3}, {}),
    ("HashKV", {"revision": 4}, {"compact_revision": 3, "hash_revision": 4}),
    ("Hash", {}, {}),
    ("Defragment", {}, {}),
    ("Alarm", {"action": "ACTIVATE", **ALARM}, {"alarms": [ALARM]}),
    ("Alarm", {"alarm": "CORRUPT"}, {"alarms": []}),
    ("Status", {}, {"errors": ["memberID:9 alarm:NOSPACE "]}),
    ("MoveLeader", {"targetID": 1}, {}),
    ("MemberList", {}, {}),
    ("AuthDisable", {}, {}),
]
NEED_OTHER_MEMBERS = {"MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote"}


@in_virtual_time
async def test_every_method_serves_root_and_refuses_an_unknown_caller():
    async with cluster(1) as (_, server):
        await call_every_method(server.store)


async def call_every_method(member):
    client = DirectClient(member)
    unary = {path.split("/")[-1]: m for path, m in client.methods.items() if not m.streams_out}
    assert unary.keys() - {name for name, *_ in CALLS} == NEED_OTHER_MEMBERS
    for name, given, fields in CALLS:
        method = unary[name]
        call = method.path[1:], method.request(**given)
        if member.auth.enabled and name != "Authenticate":
            with pytest.raises(errors.UserEmpty):
                await client.call(*call)
        found = await client.call(*call, ROOT)
        header = {"cluster_id": 1, "member_id": 2, "revision": member.revision}
        expected = method.response(header=header | {"raft_term": member.members.term}, **fields)
        for field in ("header", *fields):
            assert getattr(found, field) == getattr(expected, field), name


@pytest.mark.parametrize(
    ("status", "texts"),
    [
        (
            "UNAVAILABLE",
            {
                "no leader",
                "leader changed",
                "request timed out",
                "server stopped",
                "unhealthy cluster",
            },
        ),
        ("RESOURCE_EXHAUSTED", {"too many requests", "mvcc: database space exceeded"}),
        ("NOT_FOUND", {"requested lease not found", "member not found"}),
        ("UNAUTHENTICATED", {"invalid auth token"}),
        ("DATA_LOSS", {"corrupt cluster"}),
    ],
)
def test_the_errors_by_which_clients_decide_to_retry_have_etcds_codes(status, texts):
    every = [each for each in vars(errors).values() if hasattr(each, "status")]
    found = {each.text for each in every if grpc.StatusCode[each.status].name == status}
    assert found == {f"etcdserver: {text}" for text in texts}
