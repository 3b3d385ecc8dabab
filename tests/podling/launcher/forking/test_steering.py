"""Which node serves a client of an address that all nodes of a machine share."""

from ipaddress import IPv4Network

import pytest

from podling.launcher.forking.steering import Contact, Node, Plan, plan

SERVICE = "127.1.0.20", 80, "TCP"
PODS = {"a": IPv4Network("127.1.64.0/24"), "b": IPv4Network("127.1.65.0/24")}


def nodes(a, b):
    return {"a": Node((PODS["a"],), a), "b": Node((PODS["b"],), b)}


@pytest.mark.parametrize(
    ("a", "b", "listening", "others"),
    [
        (Contact.GOOD, Contact.GOOD, "ba", "ab"),
        (Contact.RECOVERING, Contact.GOOD, "ab", "b"),
        (Contact.RECOVERING, Contact.GOOD, "a", "a"),
        (Contact.LOST, Contact.CUT_OFF, "ab", "a"),
        (Contact.LOST, Contact.RECOVERING, "a", ""),
        (Contact.CUT_OFF, Contact.AWAY, "ab", "a"),
        (Contact.AWAY, Contact.AWAY, "ab", ""),
    ],
)
def test_strangers_go_to_the_nodes_that_know_the_most(a, b, listening, others):
    assert plan(SERVICE, listening, nodes(a, b)).others == tuple(others)


def test_a_pod_is_served_by_its_own_node_or_by_none():
    found = plan(SERVICE, "b", nodes(Contact.GOOD, Contact.CUT_OFF))
    assert found.by_source == ((PODS["b"], "b"), (PODS["a"], None))
    assert not plan(("::1", 80, "TCP"), "b", nodes(Contact.GOOD, Contact.GOOD)).by_source


def test_internal_endpoints_serve_no_stranger():
    own = Node((PODS["a"],), Contact.GOOD, frozenset({SERVICE}))
    assert plan(SERVICE, "a", {"a": own}) == Plan(((PODS["a"], "a"),), ())


@pytest.mark.parametrize(("contact", "others"), [(Contact.CUT_OFF, ("a",)), (Contact.AWAY, ())])
def test_a_node_port_is_served_by_its_node_alone(contact, others):
    found = plan(("127.1.64.1", 30080, "TCP"), "ab", nodes(contact, Contact.GOOD))
    assert found == Plan(others=others)
