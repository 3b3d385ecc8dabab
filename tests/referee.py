"""Runs a real kube-apiserver on a real etcd, for tests and benchmarks that compare with it.

`KUBERNETES_PROGRAMS` names a directory with both programs; conda-forge has them as the packages
kubernetes-server and etcd.
"""

import contextlib
import os
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.controlplane.apiserver.server import HOST, Certificates
from tests.ports import free_ports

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


@contextlib.contextmanager
def running_referee(folder: Path, *flags: str, store_urls: str = "") -> Iterator[Referee]:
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
        processes = []
        for name, arguments in commands.items():
            log = stack.enter_context((folder / f"{name}.log").open("wb"))
            command = [Path(PROGRAMS, name), *arguments]
            processes.append(stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log)))
            stack.callback(processes[-1].kill)
        pids = [each.pid for each in processes]
        referee = Referee(HOST, port, certificates.client_context("admin"), pids)
        deadline = time.monotonic() + START_SECONDS  # noqa: TID251
        while not _is_ready(referee):
            with contextlib.suppress(subprocess.TimeoutExpired):
                processes[-1].wait(0.2)
            if processes[-1].returncode is not None or time.monotonic() > deadline:  # noqa: TID251
                raise RuntimeError((folder / "kube-apiserver.log").read_text()[-2000:])
        yield referee


def _is_ready(referee: Referee) -> bool:
    url = f"https://{referee.host}:{referee.port}/readyz"
    try:
        with urllib.request.urlopen(url, context=referee.context, timeout=5):
            return True
    except urllib.request.HTTPError as error:
        error.close()
    except OSError:
        pass
    return False
