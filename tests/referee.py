"""Runs a real kube-apiserver on a real etcd, for tests that compare with it.

`KUBERNETES_PROGRAMS` names a directory with the programs; conda-forge has them as the packages
kubernetes-server and etcd.
"""

import contextlib
import json
import os
import ssl
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.controlplane.apiserver.server import HOST, Certificates
from tests.e2e.waiting import fetch_directly
from tests.ports import free_ports
from tests.waiting import PatientDeadline

VARIABLE = "KUBERNETES_PROGRAMS"
PROGRAMS = os.environ.get(VARIABLE, "")
START_SECONDS = 180.0


@dataclass(frozen=True)
class Referee:
    """A running kube-apiserver without controllers."""

    host: str
    port: int
    context: ssl.SSLContext
    """The TLS context of an administrator."""
    pids: list[int]
    """The process IDs of etcd and of the server."""
    kubeconfig: Path
    """An administrator's kubeconfig, in the folder of the certificates and logs."""

    def running_scheduler(self):
        return self._running_client("kube-scheduler")

    def running_controllers(self, *flags: str):
        folder = self.kubeconfig.parent
        return self._running_client(
            "kube-controller-manager",
            f"--service-account-private-key-file={folder / 'server.key'}",
            f"--root-ca-file={folder / 'ca.crt'}",
            f"--flex-volume-plugin-dir={folder / 'flex'}",
            *flags,
        )

    def _running_client(self, name: str, *flags: str):
        arguments = [f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0"]
        unthrottled = ["--kube-api-qps=500", "--kube-api-burst=500"]
        return _running(name, [*arguments, *unthrottled, *flags], self.kubeconfig.parent)


@contextlib.contextmanager
def running_referee(
    folder: Path, *flags: str, store_urls: str = "", durable: bool = True
) -> Iterator[Referee]:
    """Run the server with more `flags`; its data and logs go to the existing `folder`.

    With `store_urls`, it uses that store, and no etcd is started.
    """
    certificates = Certificates(folder)
    port, store_port, peer_port = free_ports(3)
    store, key = f"http://{HOST}:{store_port}", certificates.path("server.key")
    commands = {
        "etcd": [
            f"--data-dir={folder / 'etcd'}",
            f"--listen-client-urls={store}",
            f"--advertise-client-urls={store}",
            f"--listen-peer-urls=http://{HOST}:{peer_port}",
            f"--unsafe-no-fsync={not durable}",
        ],
        "kube-apiserver": [
            f"--etcd-servers={store_urls or store}",
            f"--bind-address={HOST}",
            f"--advertise-address={HOST}",
            f"--secure-port={port}",
            f"--tls-cert-file={certificates.path('server.crt')}",
            f"--tls-private-key-file={key}",
            f"--client-ca-file={certificates.path('ca.crt')}",
            f"--service-account-key-file={certificates.path('server.crt')}",
            f"--service-account-signing-key-file={key}",
            "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
            "--service-cluster-ip-range=127.9.0.0/18",
            "--endpoint-reconciler-type=none",
            "--authorization-mode=Node,RBAC",
            "--allow-privileged",
            *flags,
        ],
    }
    if store_urls:
        del commands["etcd"]
    with contextlib.ExitStack() as stack:
        processes = [stack.enter_context(_running(*each, folder)) for each in commands.items()]
        pids = [each.pid for each in processes]
        kubeconfig = _write_kubeconfig(folder, f"https://{HOST}:{port}")
        referee = Referee(HOST, port, certificates.client_context("admin"), pids, kubeconfig)
        deadline = PatientDeadline(START_SECONDS)
        while not _is_ready(referee):
            with contextlib.suppress(subprocess.TimeoutExpired):
                processes[-1].wait(0.2)
            if processes[-1].returncode is not None or not deadline.remaining:
                raise RuntimeError((folder / "kube-apiserver.log").read_text()[-2000:])
        yield referee


@contextlib.contextmanager
def _running(name: str, arguments: list[str], folder: Path) -> Iterator[subprocess.Popen]:
    with (
        (folder / f"{name}.log").open("wb") as log,
        subprocess.Popen([Path(PROGRAMS, name), *arguments], stdout=log, stderr=log) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


def _write_kubeconfig(folder: Path, url: str) -> Path:
    user = {"client-certificate": "admin.crt", "client-key": "admin.key"}
    config = {
        "current-context": "real",
        "contexts": [{"name": "real", "context": {"cluster": "real", "user": "admin"}}],
        "clusters": [
            {"name": "real", "cluster": {"server": url, "certificate-authority": "ca.crt"}}
        ],
        "users": [{"name": "admin", "user": user}],
    }
    (folder / "kubeconfig").write_text(json.dumps(config))
    return folder / "kubeconfig"


def _is_ready(referee: Referee) -> bool:
    url = f"https://{referee.host}:{referee.port}/readyz"
    try:
        fetch_directly(url, referee.context, timeout=5)
    except OSError:
        return False
    return True
