"""The pod of a project's user, in a network namespace, reaches none of the machine's servers."""

from tests.node.network.bridged_pods import KINDS
from tests.node.network.bridged_pods import node as node
from tests.node.network.conftest import MACHINE, OUTSIDE, TCP

HOST, NODE = "10.44.253.1", "10.44.254.1"


def is_refused(node, caller, address, kind, port):
    with node.socket(caller, kind) as calling:
        try:
            calling.connect((address, port))
            calling.send(b"a")
            calling.send(b"")  # It fails if the first datagram was refused.
        except ConnectionRefusedError:
            return True
    return False


@KINDS
async def test_no_address_of_the_machine_leads_to_its_servers(node, bound, kind):
    bound(kind, "0.0.0.0", 7000), bound(kind, HOST, 7001), bound(kind, MACHINE, 7002)
    node.network.close_machine("a", (), ())
    everywhere = [(each, 7000) for each in (HOST, NODE, MACHINE, "10.44.65.1")]
    for address, port in (*everywhere, (HOST, 7001), (MACHINE, 7002)):
        assert is_refused(node, "a", address, kind, port), (address, port)
        assert not is_refused(node, "b", address, kind, port), (address, port)


@KINDS
async def test_the_cluster_other_hosts_and_allowed_ports_are_reached(node, bound, kind):
    bound(kind, "0.0.0.0", 7000), bound(kind, NODE, 7001)
    node.network.close_machine("a", [(MACHINE, 7000), ("::/0", 7000)], ())
    assert not is_refused(node, "a", MACHINE, kind, 7000)
    assert not is_refused(node, "a", NODE, kind, 7001)
    assert is_refused(node, "a", HOST, kind, 7000)
    for other in ("b", "process", "service", "outside"):
        assert node.can_call("a", other, kind), other
    assert node.can_call("process", "a", kind)


async def test_an_outer_address_is_closed_too_and_the_next_pod_inherits_nothing(node):
    node.network.close_machine("a", (), [OUTSIDE])
    assert not node.can_call("a", "outside", TCP)
    await node.network.detach("a")
    attached = await node.network.attach("d", own_namespace=True, preferred=node.addresses["a"])
    node.stack.callback(attached.namespace.close)
    node.namespaces["d"] = attached.namespace
    assert attached.addresses == (node.addresses["a"],)
    assert node.can_call("d", "outside", TCP)
