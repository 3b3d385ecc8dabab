"""Objects get the addresses of the new network, and the user's own text stays as it is."""

import json

import pytest

from podling.cluster.errors import LauncherError
from podling.controlplane.store.key_values import KeyValue
from podling.operate.backups.renumbering import Renumbering

STEP = Renumbering("127.5.0.0/16", "127.60.0.0/16")


def stored(key: str, **parts: object) -> KeyValue:
    obj = {"kind": "K", "apiVersion": "v1", "metadata": {"name": key.rpartition("/")[2]}, **parts}
    return KeyValue(f"/registry/{key}".encode(), json.dumps(obj).encode(), 1, 2, 3, 0)


@pytest.mark.parametrize(
    "text", ["127.50.0.1", "127.0.0.1", "10.127.5.1", "127.5.0.0/8", "http://127.5.0.1", ""]
)
def test_what_is_no_address_of_the_old_network_stays(text: str) -> None:
    assert STEP.address(text) == text


def test_a_policy_excepts_the_same_pods_as_before() -> None:
    block = {"cidr": "0.0.0.0/0", "except": ["127.5.64.0/18", "127.5.0.10/32"]}
    [moved] = STEP.records([stored("networkpolicies/a/b", spec={"ipBlock": block})])
    assert json.loads(moved.value)["spec"]["ipBlock"]["except"] == [
        "127.60.64.0/18",
        "127.60.0.10/32",
    ]


def test_an_allocated_address_gets_a_new_key_and_the_servers_register_again() -> None:
    moved = STEP.records([stored("ipaddresses/127.5.1.2"), stored("masterleases/127.5.255.1")])
    assert [each.key for each in moved] == [b"/registry/ipaddresses/127.60.1.2"]


def test_the_users_own_text_is_named_and_not_changed() -> None:
    records = [
        stored("configmaps/a/b", data={"dns": "127.5.0.10"}),
        stored("configmaps/a/c", data={"other": "127.50.0.10"}),
        stored("events/a/b", note="127.5.0.10"),
    ]
    assert STEP.records(records) == records
    assert list(STEP.mentions(records)) == ["configmaps/a/b"]


def test_a_service_that_cannot_be_read_stops_the_move() -> None:
    with pytest.raises(LauncherError, match="services/specs/a/b has addresses, but is encrypted"):
        STEP.records([stored("services/specs/a/b")._replace(value=b"k8s:enc:")])
