"""A fault of one node has the same outcome on one machine, in every mode, as on three."""

import shutil
import socket
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

import pytest

from tests.e2e.echo_pods import service
from tests.machines import caller
from tests.machines.caller import PORT
from tests.machines.lan import ROOTLESS, USER, Lan
from tests.machines.three_nodes import CONTAINER, OneMachine, ThreeMachines
from tests.proxy.ingress.objects import ingress
from tests.waiting import eventually

pytestmark = pytest.mark.timeout(600)

PRIVATE = "10.44.0.0/16"
MODES = {
    "loopback": (OneMachine, USER, "loopback"),
    "loopback-as-root": (OneMachine, 0, "loopback"),
    "private": (OneMachine, ROOTLESS, PRIVATE),
    "private-as-root": (OneMachine, 0, PRIVATE),
    "three-machines": (ThreeMachines, 0, PRIVATE),
}
INGRESS = "127.0.0.1", 8080


@pytest.fixture(scope="module", params=MODES)
def cluster(request, tmp_path_factory):
    kind, user, network = MODES[request.param]
    is_prepared = all(map(shutil.which, ("pasta", "newuidmap"))) and Path("/dev/net/tun").exists()
    if user == ROOTLESS and not is_prepared:
        pytest.skip("needs pasta, newuidmap and /dev/net/tun")
    with closing(Lan(tmp_path_factory.mktemp("lan"), user)) as lan:
        yield kind(lan, network)


@pytest.fixture
def nodes(cluster):
    yield cluster
    cluster.heal()


def point(nodes, name, pod):
    """Create or change a Service so that it leads to one pod, and return its address."""
    nodes.first.apply(service(name, PORT, selector={"name": pod}))
    return nodes.get(f"service/{name}", ".spec.clusterIP")


def publish(nodes, name, pod):
    """Like `point`, and wait until the only Ingress leads there too."""
    address = point(nodes, name, pod)
    backend = {"service": {"name": name, "port": {"name": "tcp"}}}
    nodes.first.apply(ingress("all", defaultBackend=backend))
    nodes.wait_for(pod, None, *INGRESS)
    return address


@pytest.mark.ci_root(only=["loopback"])
def test_an_ingress_keeps_no_client_on_a_node_that_is_cut_off(nodes):
    publish(nodes, "shop", "neighbor")
    with ExitStack() as stack:
        connect = partial(nodes.first.call, socket.create_connection, INGRESS, 30)
        kept = [stack.enter_context(connect()) for _ in range(caller.CONNECTIONS)]
        assert caller.outcomes(caller.ask, kept) == ["neighbor"]
        nodes.cut()
        publish(nodes, "shop", "new")
        assert set(caller.outcomes(caller.ask, kept)) <= {"new", "error"}


@pytest.mark.ci_root(
    only=[
        "loopback-cut",
        "loopback-pause",
        "loopback-kill",
        "three-machines-cut",
    ]
)
@pytest.mark.parametrize("fault", ["cut", "pause", "kill"])
def test_the_clients_of_other_nodes_notice_nothing_and_follow_a_failover(nodes, fault):
    address = publish(nodes, "db", "old")
    for client in ("one", "two", "three"):
        nodes.wait_for("old", client, "db")
        assert nodes.ask(client, "keep", "db") == ["old"]

    getattr(nodes, fault)()
    assert nodes.ask(None, "call", address) == ["old"]
    for client in ("one", "three"):
        assert nodes.ask(client, "reuse", "db") == nodes.ask(client, "call", "db") == ["old"]

    point(nodes, "db", "new")
    for client in ("one", "three", None):
        nodes.wait_for("new", client, address)
        assert nodes.ask(client, "call", address) == ["new"]
    nodes.wait_for("new", None, *INGRESS)


@pytest.mark.ci_root(only=["loopback"])
def test_a_node_that_is_cut_off_serves_its_own_pods_from_its_old_view(nodes):
    point(nodes, "near", "neighbor")
    nodes.wait_for("neighbor", "two", "near")
    nodes.cut()
    point(nodes, "near", "new")
    point(nodes, "later", "new")
    nodes.wait_for("new", "three", "near")
    nodes.wait_for("new", "three", "later")
    assert nodes.ask("two", "call", "near") == ["neighbor"]
    assert nodes.ask("two", "call", "later.default.svc.cluster.local.") == ["error"]
    nodes.heal()
    nodes.wait_for("new", "two", "near")


@pytest.mark.ci_root(only=["loopback", "private-as-root", "three-machines"])
def test_a_cut_between_two_nodes_silences_their_pods_and_no_others(nodes):
    one, two, three = (nodes.addresses[name] for name in ("one", "two", "three"))
    point(nodes, "far", "three")
    nodes.wait_for("three", "two", "far")
    nodes.cut_from_third()
    for client, server in (("two", three), ("two", "far"), ("three", two)):
        assert nodes.ask(client, "call", server, 0.5) == ["silence"]
    assert nodes.ask("two", "call", one) == nodes.ask("three", "call", one) == ["one"]
    assert nodes.ask("one", "call", "far") == ["three"]


@pytest.mark.ci_root(only=["loopback"])
def test_open_connections_are_silent_during_a_short_cut_and_go_on_after_it(nodes):
    """Little happens during the cut, because a relay gives up an idle connection after 45 s."""
    three = nodes.addresses["three"]
    point(nodes, "far", "three")
    nodes.wait_for("three", "two", "far")
    assert nodes.ask("two", "keep", three) == nodes.ask("two", "keep", "far") == ["three"]
    nodes.cut_from_third()
    for server in ("far", three):
        assert nodes.ask("two", "reuse", server, 0.5) == ["silence"]
    nodes.heal()
    assert nodes.ask("two", "reuse", three) == nodes.ask("two", "reuse", "far") == ["three"]


def workload(kind, name, node):
    """One pod that prefers `node`, and is evicted as soon as that is unreachable."""
    preference = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
    preferred = [{"weight": 100, "preference": preference}]
    impatient = {"effect": "NoExecute", "operator": "Exists", "tolerationSeconds": 0}
    spec = {
        "containers": [CONTAINER],
        "affinity": {
            "nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}
        },
        "tolerations": [impatient],
    }
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": spec}
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": name},
        "spec": {"selector": {"matchLabels": labels}, "template": template},
    }


@pytest.mark.ci_root(only=["loopback-cut"])
@pytest.mark.parametrize("fault", ["cut", "pause"])
def test_a_stateful_pod_of_a_silent_node_is_not_replaced_until_the_node_says_so(nodes, fault):
    silent = nodes.nodes[1]

    def running(app):
        pods = f"pods -l app={app} --field-selector status.phase=Running"
        return set(nodes.get(pods, "..spec.nodeName").split())

    eventually(lambda: not nodes.get(f"node/{silent}", ".spec.taints"), 60, lambda: "no taints")
    nodes.first.apply(workload("StatefulSet", "set", silent), workload("ReplicaSet", "web", silent))
    eventually(lambda: running("set") == running("web") == {silent}, 90, lambda: "both pods")
    before = nodes.get("pod/set-0", ".metadata.uid")
    getattr(nodes, fault)()
    eventually(lambda: running("web") - {silent}, 90, lambda: "a new stateless pod")
    assert nodes.get("pod/set-0", ".metadata.deletionTimestamp")
    assert nodes.get("pod/set-0", ".metadata.uid") == before
    nodes.heal()
    eventually(lambda: nodes.get("pod/set-0", ".metadata.uid") != before, 90, lambda: "a new one")
    nodes.first("podling kubectl delete statefulset/set replicaset/web --cascade=foreground")
