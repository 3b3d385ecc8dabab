"""Other projects' servers run in an ordinary user's default pods, and answer their own clients.

They have their usual ports, of which the machine's own servers have 53, 80, 5432 and 8080 too.
Those without a stand-in use the image `python`, which has the machine's programs and is not pulled.
"""

import json
import subprocess
from pathlib import Path

import pytest

from tests.places.catalog import PLACES
from tests.places.servers import Servers
from tests.places.visit import obstacle, visit
from tests.waiting import eventually

UNPACKED = Path("/usr/local/lib/podling-test-servers")
MANIFESTS = Path(__file__).with_name("real_servers")
PATIENCE_SECONDS = 300
QUIET = "--output=jsonpath={''}"

pytestmark = [
    pytest.mark.ci_root,
    pytest.mark.timeout(3 * PATIENCE_SECONDS),
    pytest.mark.skipif(not UNPACKED.exists(), reason="needs .ci/install"),
]

POST = "curl -fsS -H Content-Type:text/plain -d hello"
CALLS = {
    "gunicorn": (f"{POST} gunicorn:8000", "gunicorn HELLO"),
    "puma": (f"{POST} puma:9292", "puma HELLO"),
    "tomcat": (f"{POST} tomcat:8080", "tomcat HELLO"),
    "haproxy": (f"{POST} haproxy", "puma HELLO"),
    "nginx": (f"{POST} nginx", "gunicorn HELLO"),
    "node-tcp": (
        f"for _ in 1 2 3 4; do {POST} node:3000; done | sort -u",
        "node HELLO 1\nnode HELLO 2",
    ),
    "node-udp": (
        """node -e '
            const udp = dgram.createSocket("udp4");
            udp.on("message", (answer) => { console.log(`${answer}`); udp.close(); });
            udp.connect(3000, "node", () => udp.send("hello"));'""",
        "node HELLO",
    ),
    "postgres": (
        """psql -h postgres -qc 'create table if not exists answers as select 6 * 7'
        psql -h postgres -Atc 'select state from pg_stat_replication'
        psql -h postgres-replica -Atc 'select *, pg_is_in_recovery() from answers'""",
        "streaming\n42|t",
    ),
    "redis": (
        "redis-cli -h redis set greeting hello; redis-cli -h redis-replica get greeting",
        "OK\nhello",
    ),
    "memcached": (
        "echo hello >greeting; memccp -s memcached greeting; memccat -s memcached greeting",
        "hello",
    ),
    "mosquitto": (
        """mosquitto_pub -h mosquitto -t greeting -m hello --retain --qos 1
        mosquitto_sub -h mosquitto -t greeting -C 1""",
        "hello",
    ),
    "etcd": (
        "export ETCDCTL_ENDPOINTS=etcd:2379; etcdctl put greeting hello; etcdctl get greeting",
        "OK\ngreeting\nhello",
    ),
    "registry": (
        """blobs=registry:5000/v2/greeting/blobs
        digest=sha256:$(printf hello | sha256sum | cut -d' ' -f1)
        upload=$(curl -fsS -X POST -w '%header{location}' $blobs/uploads/)
        printf hello | curl -fsS -T - "$upload&digest=$digest"
        curl -fsS $blobs/$digest""",
        "hello",
    ),
}
"""A script for the client's pod, which can be repeated, and what it must print."""


class Cluster:
    def __init__(self, prefix, place):
        self._prefix = prefix
        self._kubeconfig = f"{place.home}/.podling/kubeconfig"

    def run(self, *command):
        command = [*self._prefix, *command]
        ran = subprocess.run(command, input="", capture_output=True, text=True, check=False)
        if ran.returncode:
            raise ChildProcessError(ran.stdout + ran.stderr)
        return ran.stdout.strip()

    def kubectl(self, *arguments):
        return self.run("kubectl", f"--kubeconfig={self._kubeconfig}", *arguments)

    def until(self, expected, *arguments):
        """Repeat a command of kubectl until its output is right, or a container has ended."""
        output = None

        def holds():
            nonlocal output
            try:
                output = self.kubectl(*arguments)
            finally:
                self._assert_no_container_has_ended()
            return output == expected

        def state():
            return f"got {output!r} instead of {expected!r}\n{self.kubectl('get', 'pods,events')}"

        eventually(holds, PATIENCE_SECONDS, state)

    def expect(self, script, answer):
        self.until(answer, "exec", "client", "--", "timeout", "30", "bash", "-ec", script)

    def _assert_no_container_has_ended(self):
        for pod in json.loads(self.kubectl("get", "pods", "-o", "json"))["items"]:
            name = pod["metadata"]["name"]
            for status in pod["status"].get("containerStatuses", ()):
                has_ended = status["restartCount"] or "terminated" in status["state"]
                assert not has_ended, f"{name} has ended: {status}\n{self.kubectl('logs', name)}"


@pytest.fixture(scope="module")
def cluster():
    if problem := obstacle():
        pytest.skip(problem)
    place = PLACES["lived-in-user"]
    servers = Servers()
    with visit(place, servers=servers) as prefix:
        cluster = Cluster(prefix, place)
        small = ("--replicas=1", "--nodes=1")
        cluster.run("podling", "up", *small, "--timings=upstream", "--timeout=300s")
        cluster.until("", "get", "serviceaccount/default", QUIET)
        cluster.until("", "apply", "--server-side", "-f", MANIFESTS, QUIET)
        cluster.until("", "wait", "pods", "--all", "--for=condition=Ready", "--timeout=5s", QUIET)
        yield cluster
        assert servers.take_calls() == []


@pytest.mark.parametrize("server", CALLS)
def test_a_server_answers_its_client_through_a_service(cluster, server):
    cluster.expect(*CALLS[server])


@pytest.mark.parametrize(("transport", "service"), [("+notcp", "redis"), ("+tcp", "etcd")])
def test_a_dns_server_answers_and_forwards_to_cluster_dns(cluster, transport, service):
    """Each transport asks for another Service, so that the server's cache cannot answer."""
    address = cluster.kubectl("get", "service", service, "-o", "jsonpath={.spec.clusterIP}")
    dig = f"{UNPACKED}/usr/bin/dig @dnsmasq +short {transport}"
    cluster.expect(f"{dig} own.test {service}.default.svc.cluster.local", f"192.0.2.7\n{address}")
