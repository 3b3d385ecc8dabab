"""Scenarios of DaemonSets."""

from tests.twin.objects import ZONE, daemon_set, meta, nodes, pod, required, rolling, taint, term
from tests.twin.steps import (
    annotate,
    become,
    change,
    create,
    delete,
    linger,
    relabel,
    scenario,
    set_image,
)

SURGING = rolling(maxSurge=1, maxUnavailable=0)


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


@scenario()
def daemon_set_surges():
    yield create(daemon_set(updateStrategy=SURGING))
    yield set_image("DaemonSet/web", "unready:2")
    yield set_image("DaemonSet/web", "missing:3")
    yield linger(), set_image("DaemonSet/web", "ready:4")
    yield linger(False)


@scenario(placement=True)
def daemon_set_surges_past_unavailable_pods():
    yield create(daemon_set(updateStrategy=SURGING, minReadySeconds=300))
    yield set_image("DaemonSet/web", "ready:2")
    yield become("unready")


@scenario(placement=True)
def daemon_set_with_affinity_and_tolerations():
    sick = {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute", "operator": "Exists"}
    cordoned = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
    pods = {
        "affinity": required("nodeAffinity", {"nodeSelectorTerms": [term(ZONE, "zone-a")]}),
        "tolerations": [sick | {"tolerationSeconds": 5}, cordoned, taint("NoSchedule")],
    }
    yield create(daemon_set(pods=pods))


@scenario(placement=True)
def daemon_set_recreated_around_its_pods():
    yield create(daemon_set())
    yield delete("DaemonSet/web", "Orphan")
    yield create(daemon_set("ready:2"))
    yield set_image("DaemonSet/web", "ready:3")


@scenario(placement=True)
def daemon_set_adopts_bare_pods():
    yield create(pod("bound", nodeName="node-a"), pod("nowhere", schedulerName="nobody"))
    yield create(daemon_set(updateStrategy={"type": "OnDelete"}))
    yield become("exit:0", "bound")


@scenario()
def daemon_set_trims_its_history():
    yield create(daemon_set(revisionHistoryLimit=1, updateStrategy={"type": "OnDelete"}))
    yield set_image("DaemonSet/web", "ready:2")
    yield set_image("DaemonSet/web", "ready:3")
    yield change("DaemonSet/web", updateStrategy=rolling(maxUnavailable=2))


@scenario(placement=True)
def daemon_set_that_does_not_fit():
    yield create(daemon_set(pods={"cpu": "100"}))
    yield set_image("DaemonSet/web", "ready:2")
    yield linger(), delete("DaemonSet/web", "Foreground")


@scenario(nodes=nodes("ab"), placement=True)
def daemon_set_on_a_tainted_node():
    yield create(daemon_set())
    yield change("Node/node-a", taints=[taint("NoSchedule")])
    yield annotate("DaemonSet/web", {"look-again": "1"})
    yield change("Node/node-a", taints=None)
    yield change("Node/node-a", taints=[taint("NoSchedule")])
    yield set_image("DaemonSet/web", "ready:2")
    yield change("Node/node-a", taints=None), change("Node/node-b", unschedulable=True)
    yield delete("Node/node-b")


@scenario(nodes=nodes("ab"), placement=True)
def daemon_set_surges_off_a_tainted_node():
    yield create(daemon_set(updateStrategy=SURGING))
    yield change("Node/node-a", taints=[taint("NoSchedule")])
    yield set_image("DaemonSet/web", "unready:2")
