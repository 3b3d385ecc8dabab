"""Runs the real Kubernetes API machinery (`kubernetes_peer/` on a real etcd) for comparison."""

import contextlib
import shutil
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from podling.cluster.identity.tls import client_context
from podling.cluster.layout import ADMIN
from podling.testing.cluster import TestCluster
from tests.ports import free_ports

SOURCE = Path(__file__).with_name("kubernetes_peer")
PROGRAM = Path(__file__).parents[1] / ".cache" / "kubernetes_peer"
START_SECONDS = 60.0


@dataclass(frozen=True)
class Peer:
    """A running upstream API server, at the address of Podling's first replica and for the same
    clients.
    """

    port: int
    pids: Sequence[int]
    """The process IDs of the server and of its etcd."""


def build() -> bool:
    """Build the upstream server (a quarter of an hour the first time). Return False if that
    fails.
    """
    missing = [program for program in ("go", "etcd") if shutil.which(program) is None]
    if missing:
        print(f"ours alone is measured: there is no {' and no '.join(missing)} on this machine")
        return False
    command = ["nice", "go", "build", "-buildvcs=false", "-p", "1", "-o", str(PROGRAM), "."]
    if subprocess.run(command, cwd=SOURCE, check=False).returncode:
        print("ours alone is measured: the Kubernetes API machinery could not be built")
        return False
    return True


@contextlib.contextmanager
def running(cluster: TestCluster) -> Iterator[Peer]:
    """Run the upstream server for the `with` block. It trusts the cluster's CA."""
    layout, replica = cluster.launcher.layout, cluster.launcher.load().replicas[0]
    port, etcd_port, etcd_peer_port = free_ports(3)
    etcd_url, peer_url = (f"http://127.0.0.1:{number}" for number in (etcd_port, etcd_peer_port))
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        folder = Path(name)
        etcd = {
            "data-dir": folder / "data",
            "listen-client-urls": etcd_url,
            "advertise-client-urls": etcd_url,
            "listen-peer-urls": peer_url,
            "initial-advertise-peer-urls": peer_url,
            "initial-cluster": f"default={peer_url}",
        }
        server = {
            "etcd-servers": etcd_url,
            "bind-address": replica.address,
            "secure-port": port,
            "tls-cert-file": layout.certificate(replica.name),
            "tls-private-key-file": layout.key(replica.name),
            "client-ca-file": layout.certificate("ca"),
            "kubeconfig": layout.kubeconfig,
        }
        pids = []
        for program, flags in (("etcd", etcd), (str(PROGRAM), server)):
            output = stack.enter_context((folder / f"{Path(program).name}.log").open("wb"))
            command = [program, *(f"--{flag}={value}" for flag, value in flags.items())]
            process = stack.enter_context(_process(command, output.fileno()))
            pids.append(process.pid)
        url = f"https://{replica.address}:{port}/readyz"
        context = client_context(layout, ADMIN)
        deadline = time.monotonic() + START_SECONDS
        while not _answers(url, context):
            if time.monotonic() > deadline:
                raise TimeoutError((folder / f"{PROGRAM.name}.log").read_text()[-2000:])
            time.sleep(0.1)
        yield Peer(port, pids)


@contextlib.contextmanager
def _process(command: Sequence[str], output: int) -> Iterator[subprocess.Popen[bytes]]:
    process = subprocess.Popen(command, stdout=output, stderr=output)
    try:
        yield process
    finally:
        process.terminate()
        process.wait(timeout=30)


def _answers(url: str, context: object) -> bool:
    try:
        with urllib.request.urlopen(url, context=context, timeout=5) as answer:  # type: ignore[call-overload]
            return bool(answer.status == 200)
    except (urllib.error.URLError, OSError):
        return False
