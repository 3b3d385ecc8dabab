"""Clients of the shared addresses, and a pod, write and watch through each fault.

A client takes a target, the directory of the keys, the replica to begin at, a namespace and a
prefix. It creates and watches Secrets, and prints `wrote NAME`, `saw NAME` or `failed WHY`.
"""

import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from itertools import pairwise
from pathlib import Path

import pytest

from podling.cluster.clients.admin_client import AdminClient
from podling.cluster.layout import Layout
from tests.e2e.go_programs import go_program
from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

ROOT = Path(__file__).parents[2]
PYTHON = sys.executable, ROOT / "tests/e2e/failover/client.py"
POD = ROOT / "tests/e2e/failover/pod.py"
PROTO = ROOT / "proto/podling/controlplane/clusterpb/cluster.proto"
KUBECTL = """
while sleep 0.5; do
    kubectl --kubeconfig "$1/../kubeconfig" --request-timeout 2s -n $3 \
        create secret generic $4-$((++n)) && echo wrote $4-$n
done
"""
FAULTS = ["cut leader", "pause leader", "full-disk follower"]
MORE_FAULTS = [
    "kill leader",
    "restart leader",
    "cut follower",
    "cut follower leader --one-way",
    "delay leader --by 3s",
    "slow-disk follower --by 5s",
    "slow-disk leader --by 200ms",
    "full-disk leader",
]
SETTLE_SECONDS = 4
"""Earlier writes prove nothing, because a full disk takes a while to stop its replica."""
KEEPALIVE = {"python": 5, "node": 5, "go": 13}


class Client:
    def __init__(self, name, log, process=None):
        self.process = process
        self.log = log
        self.name = name
        self._noticed = {}

    def writes(self, after=0):
        self._noticed = dict.fromkeys(self.names("wrote"), time.monotonic()) | self._noticed
        return sum(at > after for at in self._noticed.values())

    def longest_pause(self):
        return round(max(b - a for a, b in pairwise(sorted(self._noticed.values()))), 1)

    def names(self, verb):
        text = self.log.read_text()
        assert self.process is None or self.process.poll() is None, text[-2000:]
        return set(re.findall(rf"(?m)(?:^| stdout F ){verb} (\S+)\n", text))


@contextmanager
def running(command, log):
    with log.open("w") as out, subprocess.Popen(command, stdout=out, stderr=out) as process:
        try:
            yield Client(log.name, log, process)
        finally:
            process.kill()


@contextmanager
def running_pod(layout, namespace):
    """Its log is read from the disk, since `kubectl logs` would suffer from the fault too."""
    api = AdminClient.of(layout)
    pods = f"/api/v1/namespaces/{namespace}/pods"
    container = {"name": "c", "image": "host", "command": ["python3", "-Sc", POD.read_text()]}
    spec = {"containers": [container], "terminationGracePeriodSeconds": 0}
    accounts = f"/api/v1/namespaces/{namespace}/serviceaccounts"
    eventually(lambda: api.request("GET", accounts)["items"], 90, lambda: "a ServiceAccount")
    uid = api.request("POST", pods, {"metadata": {"name": "p"}, "spec": spec})["metadata"]["uid"]
    log = layout.data("node-1") / f"log/pods/{namespace}_p_{uid}/c/0.log"
    try:
        eventually(log.exists, 90, lambda: str(api.request("GET", pods)))
        yield Client("pod", log)
    finally:
        api.request("DELETE", pods)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    podling = Shell(tmp_path_factory.mktemp("failover") / "c")
    try:
        podling("up", "--nodes=1")
        grant = "--clusterrole=cluster-admin", "--group=system:serviceaccounts"
        podling("kubectl", "create", "clusterrolebinding", "pods", *grant)
        yield podling
    finally:
        podling("down", "--purge")


def healthy_status(podling):
    status = {}

    def is_healthy():
        status.update(podling.status())
        roles = sorted(each["role"] for each in status["replicas"] if each["serves"])
        return roles == ["follower", "follower", "leader"]

    eventually(is_healthy, 120, lambda: f"three ready replicas in {status}")
    return status


def wait_for_all(clients, condition):
    def late():
        return {each.name: each.log.read_text()[-300:] for each in clients if not condition(each)}

    eventually(lambda: not late(), 90, lambda: str(late()))


def outlive(podling, fault, programs, folder, unwatched=()):
    """Return each client's longest pause in seconds, once its watch has seen all writes."""
    status = healthy_status(podling)
    replicas = {each["role"]: each["name"] for each in status["replicas"]}
    words = [replicas.get(word, word) for word in fault.split()]
    healthy = next(each["name"] for each in status["replicas"] if each["name"] not in words)
    namespace = f"n{time.monotonic_ns()}"
    api = AdminClient.of(Layout(podling.root))
    api.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    with ExitStack() as stack:
        clients = [stack.enter_context(running_pod(Layout(podling.root), namespace))]
        if words[0] == "full-disk":
            stack.callback(podling, "up")
        stack.callback(podling, "chaos", "heal", words[1])
        # The bystander writes what the others would miss while they are away.
        for name, program in (programs | {"bystander": PYTHON}).items():
            target = status["api_url" if name == "informer" else "grpc_target"]
            replica = healthy if name == "bystander" else words[1]
            command = [*program, target, podling.root / "pki", replica, namespace, name]
            clients.append(stack.enter_context(running(command, folder / name)))
        wait_for_all(clients, lambda each: each.writes() > 1)

        with ThreadPoolExecutor() as pool:  # Writes are timed while the command runs, too.
            chaos = pool.submit(podling, "chaos", *words)
            wait_for_all(clients, lambda each: each.writes() and chaos.done())
        chaos.result()

        settled = time.monotonic() + SETTLE_SECONDS
        wait_for_all(clients, lambda each: each.writes(after=settled) > 1)
        written = set().union(*(each.names("wrote") for each in clients))
        wait_for_all(clients, lambda each: each.name in unwatched or written <= each.names("saw"))
        return {each.name: each.longest_pause() for each in clients}


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_the_manuals_client_writes_again_and_misses_nothing(cluster, fault, tmp_path):
    outlive(cluster, fault, {"python": PYTHON}, tmp_path)


@pytest.mark.foreign("failover")
@pytest.mark.parametrize("fault", FAULTS + MORE_FAULTS)
def test_all_clients_write_within_ten_seconds_and_miss_nothing(cluster, fault, tmp_path):
    is_paused = fault == "pause leader"
    # HTTP/1.1 has no pings, so only a timeout takes an informer away from a paused replica.
    timeout = f"CLIENT_TIMEOUT={5 if is_paused else 0}s"
    programs = {
        "python": PYTHON,
        "node": ("node", ROOT / ".venv/failover/client.mjs", PROTO),
        "go": (go_program("failover"), "grpc"),
        "informer": ("env", timeout, go_program("failover"), "informer"),
        "kubectl": ("bash", "-c", KUBECTL),
    }
    took = outlive(cluster, fault, programs, tmp_path, ("kubectl",))
    for name, seconds in took.items():
        assert seconds <= 10 + (KEEPALIVE.get(name, 0) if is_paused else 0), took
