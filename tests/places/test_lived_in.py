"""A default cluster works beside a machine's own servers, and neither calls nor displaces them."""

import json
import os
import subprocess
import tempfile
from collections import Counter
from functools import partial
from pathlib import Path

import pytest

from tests.docs.guide_runner import PATIENCE_SECONDS, Reader
from tests.places import gateway
from tests.places.bundle import CHECKOUT
from tests.places.catalog import PLACES
from tests.places.peer_objects import PEER, listed, pod, service
from tests.places.servers import PORTS, Servers
from tests.places.visit import obstacle, visit
from tests.waiting import eventually

pytestmark = pytest.mark.e2e

GUIDE = (CHECKOUT / "docs/guide/getting-started.md").read_text()
DEPLOY, APPLY, STOP = map(
    GUIDE.index, ("## Deploy a folder", "## Apply manifests", "## Stop the cluster")
)
KILL, VOLUME = map(GUIDE.index, ("## Kill a node", "## Keep data"))
PROBE = {"periodSeconds": 1, "timeoutSeconds": 30}


def deployment(name):
    """One such pod, which can move between the nodes that do not have the caller."""
    template = pod(name, "", readinessProbe=PROBE | {"tcpSocket": {"port": 5432}})
    del template["apiVersion"], template["kind"], template["spec"]["tolerations"]
    template["spec"]["nodeSelector"] = {"mortal": "yes"}
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


class Machine:
    """A lived-in place. Its own objects are in a namespace apart from those of the guide."""

    def __init__(self, place, prefix, servers, directory):
        self.place, self.prefix, self.servers = place, prefix, servers
        self.reader = Reader(directory, {}, prefix)
        for path in (directory, *directory.iterdir()):
            os.chown(path, place.user, place.user)

    def run(self, *command, stdin=""):
        command = [*self.prefix, *command]
        ran = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
        if ran.returncode:
            raise ChildProcessError(ran.stdout + ran.stderr)
        return ran.stdout

    def kubectl(self, *arguments, stdin=""):
        config = f"--kubeconfig={self.place.home}/.podling/kubeconfig"
        return self.run("kubectl", config, "--namespace=guest", *arguments, stdin=stdin)

    def status(self):
        return json.loads(self.run("podling", "status", "-o", "json"))

    def apply(self, *objects):
        text = "\n".join(map(json.dumps, objects))
        self.until(lambda: self.kubectl("apply", "-f", "-", stdin=text))

    def field(self, path, *names):
        """Wait until the field has a value, and return that."""
        return self.until(lambda: self.kubectl("get", *names, "-o", f"jsonpath={{{path}}}"))

    def ask(self, *arguments):
        """Run peer.py in the pod `caller`."""
        return json.loads(self.kubectl("exec", "caller", "--", *PEER, *arguments))

    def expect(self, answer, *hosts, ports=PORTS, allowed=()):
        """Wait until a pod gets this answer from all those ports, over TCP and UDP."""
        self.until(
            lambda: self.ask("call", "3", listed(ports), *hosts),
            lambda answers: set(answers.values()) == {answer},
            allowed,
        )

    def until(self, ask, is_right=bool, allowed=()):
        """Return the first right answer. A call to the machine's servers fails at once."""
        answer = None

        def holds():
            nonlocal answer
            try:
                answer = ask()
            finally:
                self.assert_undisturbed(allowed)
            return is_right(answer)

        def state():
            return f"the last answer was {answer}\n{self.kubectl('get', 'pods,events')}"

        eventually(holds, PATIENCE_SECONDS, state)
        return answer

    def assert_undisturbed(self, allowed=()):
        calls = Counter(call for call in self.servers.take_calls() if call.address not in allowed)
        assert not calls, f"the machine's servers were called: {dict(calls)}"


@pytest.fixture(scope="module", params=["lived-in-root", "lived-in-user"])
def machine(request):
    if problem := obstacle():
        pytest.skip(problem)
    place, servers = PLACES[request.param], Servers()
    with (
        tempfile.TemporaryDirectory() as folder,
        visit(place, [Path(folder)], servers=servers) as prefix,
    ):
        machine = Machine(place, prefix, servers, Path(folder))
        machine.reader.follow(GUIDE[:DEPLOY])
        machine.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "guest"}})
        machine.apply(pod("caller", "node-1", [7000]))
        is_private = not machine.field(".status.podIP", "pod/caller").startswith("127.")
        assert is_private == place.is_privileged
        yield machine
        machine.reader.follow(GUIDE[STOP:])
        machine.assert_undisturbed()


@pytest.fixture(autouse=True)
def _no_calls_remain(machine):
    yield
    machine.assert_undisturbed()


@pytest.mark.ci_root(only=["lived-in-user"])
def test_a_pod_reaches_the_machine_by_its_name(machine):
    network = machine.field(".status.podIP", "pod/caller").rsplit(".", 2)[0]
    machine.expect("machine", "host.podling.internal", allowed=(f"{network}.253.1", "127.0.0.1"))


@pytest.mark.ci_root
def test_a_pod_reaches_another_host_at_ports_that_the_machine_has_too(machine):
    machine.expect("gateway", gateway.ADDRESS, ports=gateway.PORTS)


@pytest.mark.ci_root
def test_an_in_cluster_client_reaches_the_api(machine):
    assert set(machine.until(lambda: machine.ask("api")).values()) == {"v1"}


@pytest.mark.ci_root(only=["lived-in-user"])
def test_getting_started(machine):
    port = 8080 if machine.place.is_privileged else 18080
    steps = GUIDE[APPLY:KILL] + GUIDE[VOLUME:STOP]  # The other tests need the pods of all nodes.
    machine.reader.follow(steps.replace("$WEB:8080", f"$WEB:{port}"))


@pytest.mark.ci_root
def test_a_pod_with_probes_and_its_service_have_all_the_machine_s_ports(machine):
    probes = {
        "startupProbe": PROBE | {"tcpSocket": {"port": 5432}, "failureThreshold": 300},
        "readinessProbe": PROBE | {"httpGet": {"port": 80}},
        "livenessProbe": PROBE | {"httpGet": {"port": 8080}},
    }
    machine.apply(pod("db", "node-2", **probes), service("db", "db"))
    machine.expect("db", "db", machine.field(".status.podIP", "pod/db"))
    assert machine.field(".status.containerStatuses[0].restartCount", "pod/db") == "0"

    ports = PORTS if machine.place.is_privileged else [10000 + port for port in PORTS]
    address = machine.field(".spec.clusterIP", "service/db")
    machine.until(
        lambda: json.loads(machine.run(*PEER, "call", "3", listed(ports), address)),
        lambda answers: set(answers.values()) == {"db"},
    )


@pytest.mark.ci_root
def test_events_and_the_status_tell_the_shell_where_a_port_is(machine):
    told = pod("told", "node-2", [5432])
    told["spec"]["containers"][0]["ports"] = [{"containerPort": 5432}]
    machine.apply(told, service("told", "told", [5432, 7000]))
    machine.expect("told", "told", ports=[5432])
    moved = machine.status()["moved_ports"]
    if machine.place.is_privileged:
        assert moved == []
        return
    for kind, field in (("Service", ".spec.clusterIP"), ("Pod", ".status.podIP")):
        address = machine.field(field, f"{kind}/told") + ":15432"
        entry = {"kind": kind, "name": "guest/told", "port": 5432, "protocol": "TCP"}
        assert entry | {"address": address} in moved
        assert f"{address} for port 5432/TCP of {kind}" in machine.run("podling", "status")
        events = partial(machine.kubectl, "events", f"--for={kind}/told")
        machine.until(events, lambda text, at=address: "PortMoved" in text and at in text)
    assert 7000 not in {each["port"] for each in moved}


@pytest.mark.ci_root
def test_nobody_answers_for_a_service_without_endpoints(machine):
    machine.apply(service("empty", "none"))
    machine.expect("nobody", "empty")


@pytest.mark.ci_root
def test_nobody_answers_at_a_port_that_a_service_does_not_have(machine):
    machine.apply(service("narrow", "caller", [7000]))
    machine.expect("caller", "narrow", ports=[7000])
    machine.expect("nobody", "narrow")


@pytest.mark.ci_root
def test_nobody_answers_a_pod_a_proxy_or_a_probe_where_a_pod_does_not_listen(machine):
    deaf = pod("deaf", "node-3", [7000], readinessProbe=PROBE | {"tcpSocket": {"port": 5432}})
    machine.apply(deaf, service("deaf", "deaf", [*PORTS, 7000], publishNotReadyAddresses=True))
    address = machine.field(".status.podIP", "pod/deaf")
    machine.expect("deaf", "deaf", address, ports=[7000])
    machine.expect("nobody", "deaf", address)
    machine.until(lambda: "Readiness probe failed" in machine.kubectl("events", "--for=pod/deaf"))


@pytest.mark.ci_root(only=["lived-in-user"])
def test_a_service_survives_a_killed_node(machine):
    machine.until(lambda: machine.kubectl("label", "nodes", "node-2", "node-3", "mortal=yes"))
    machine.apply(deployment("moving"), service("moving", "moving"))
    machine.expect("moving", "moving")
    pods = ("pods", "--selector=app=moving")
    node = machine.field(".items[0].spec.nodeName", *pods)
    lost = machine.field(".items[0].status.podIP", *pods, f"--field-selector=spec.nodeName={node}")

    machine.run("podling", "chaos", "kill", node)

    machine.expect("nobody", lost)
    machine.field(".items[0].status.podIP", *pods, f"--field-selector=spec.nodeName!={node}")
    machine.expect("moving", "moving")


@pytest.mark.ci_root
def test_the_machine_s_servers_get_their_ports_back_after_a_pause(machine):
    """This comes last, because a failure leaves the servers stopped."""
    machine.servers.stop()
    try:
        machine.apply(pod("late", "node-1"), service("late", "late"))
        machine.expect("late", "late")
    finally:
        machine.servers.start()
    machine.expect("late", "late")
    answers = json.loads(machine.run(*PEER, "call", "60", listed(PORTS), gateway.MACHINE_ADDRESS))
    assert set(answers.values()) == {"machine"}
    machine.assert_undisturbed(allowed=[gateway.MACHINE_ADDRESS])
