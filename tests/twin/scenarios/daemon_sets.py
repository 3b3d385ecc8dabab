"""Scenarios of DaemonSets."""

from tests.twin.objects import daemon_set, meta, nodes, rolling, taint
from tests.twin.steps import become, change, create, delete, linger, relabel, scenario, set_image


@scenario(placement=True)
def daemon_set_rolls_out_and_back():
    yield create(meta(daemon_set(), annotations={"note": "x"}))
    yield set_image("DaemonSet/web", "ready:2")
    yield set_image("DaemonSet/web", "ready:1")


@scenario()
def daemon_set_stuck():
    yield create(daemon_set(updateStrategy=rolling(maxUnavailable="50%")))
    yield set_image("DaemonSet/web", "missing:2")
    yield set_image("DaemonSet/web", "ready:3")


@scenario()
def daemon_set_on_delete():
    yield create(daemon_set(pods={"hostNetwork": True}, updateStrategy={"type": "OnDelete"}))
    yield set_image("DaemonSet/web", "ready:2")
    yield linger(), delete("Pod/*")
    yield linger(False)
    yield become("exit:1", count=1)


@scenario(nodes=nodes("ab"), placement=True)
def daemon_set_follows_nodes():
    yield create(daemon_set(pods={"nodeSelector": {"agent": "yes"}}))
    yield relabel("Node/node-a", agent="yes"), relabel("Node/node-b", agent="yes")
    yield change("Node/node-a", taints=[taint("NoSchedule")]), relabel("Node/node-b", agent=None)
