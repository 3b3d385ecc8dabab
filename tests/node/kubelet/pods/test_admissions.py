"""Which of the waiting resizes gets the room that a node has."""

from podling.node.kubelet.pods.admissions import Admissions
from tests.node.kubelet.builders import pod
from tests.node.kubelet.virtual_node import on_virtual_node

NODES = {"node-1": {"metadata": {"name": "node-1"}, "status": {"allocatable": {"cpu": "4"}}}}


def sized(uid, cpu, guaranteed=False, **fields):
    amounts = {"cpu": str(cpu), "memory": "1"}
    resources = {"requests": amounts} | ({"limits": amounts} if guaranteed else {})
    return pod(uid=uid, container={"resources": resources}, **fields)


def after_waiting(node, *resizes):
    """Return a node on which these pods have one core each, and two have just become free."""
    admissions = Admissions(node.client, NODES, "node-1")
    for each in (sized("a", 1), sized("b", 1), sized("big", 2)):
        admissions.keep(each)
    assert all(admissions.resize(each) for each in resizes)
    admissions.release("big")
    assert admissions.allocation(sized("big", 2)) is None
    return admissions


@on_virtual_node
async def test_priority_comes_first_then_the_guaranteed_class_and_then_the_longest_wait(node):
    for older, newer, is_first in (
        ({}, {}, True),
        ({"priority": 0}, {}, True),
        ({}, {"priority": 1}, False),
        ({}, {"guaranteed": True}, False),
        ({}, {"guaranteed": True, "priority": -1}, True),
    ):
        pods = sized("a", 2, **older), sized("b", 2, **newer)
        admissions = after_waiting(node, *pods)
        winner, loser = pods if is_first else reversed(pods)
        assert admissions.resize(loser).reason == "Deferred"
        assert admissions.allocation(loser)["app"]["requests"]["cpu"] == "1"
        assert [admissions.resize(winner), admissions.resize(loser)] == [None, None]
        assert admissions.allocation(loser)["app"]["requests"]["cpu"] == "2"


@on_virtual_node
async def test_no_resize_waits_for_one_that_is_over_or_cannot_fit_and_a_new_one_for_none(node):
    first = sized("a", 2)
    second = sized("b", 2)
    for end in (Admissions.release, Admissions.cancel_resize):
        admissions = after_waiting(node, first, second)
        end(admissions, "a")
        assert admissions.resize(second) is None
    assert after_waiting(node, sized("a", 4), second).resize(second) is None
    assert after_waiting(node, first).resize(second) is None


@on_virtual_node
async def test_without_its_node_object_a_kubelet_admits_and_resizes_any_pod(node):
    admissions = Admissions(node.client, {}, "node-1")
    assert await admissions.admit(sized("a", 99)) is None
    assert admissions.resize(sized("a", 100)) is None
