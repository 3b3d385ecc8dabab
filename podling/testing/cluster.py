"""A running cluster, and a namespace of it, as a test sees them."""

import contextlib
import json
import os
import random
import subprocess
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from podling.cluster import kubectl_program
from podling.cluster.api_client import ApiProbe
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.layout import ADMIN
from podling.cluster.tls import replicas_transport
from podling.cluster.waiting import wait_for
from podling.compat import old_names
from podling.controlplane.controllers import selection
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.launcher.chaos.processes import Chaos
from podling.launcher.local_cluster import LocalCluster

NAME_LETTERS = "bcdfghjklmnpqrstvwxz2456789"
KUBECTL_SECONDS = 90.0
UP_SECONDS = 180.0
"""For a busy machine: a process that ends is noticed at once."""
REQUEST_SECONDS = 60.0
FAILOVER_SECONDS = 5.0
"""Short, so that a test which freezes a replica soon turns to another one."""


class KubectlError(Exception):
    """kubectl ended with an error; the text has its arguments, exit code and output."""


class TestCluster:
    """A cluster that answers."""

    __test__ = False  # not a test class, whatever its name

    def __init__(self, launcher: LocalCluster, tether: int, rng: random.Random) -> None:
        self.launcher = launcher
        self._tether = tether
        self.chaos = Chaos(launcher, rng)
        self._rng = rng

    def up(self, spec: ClusterSpec | None = None) -> None:
        """Start what does not run; returns when all is Ready."""
        self.launcher.up(spec or ClusterSpec(), UP_SECONDS, self._tether)

    @property
    def kubeconfig(self) -> Path:
        """The administrator's, for any client."""
        return self.launcher.layout.kubeconfig

    @contextlib.asynccontextmanager
    async def client(self) -> AsyncIterator[Client]:
        """A client of Podling's own, as administrator."""
        layout = self.launcher.layout
        cluster = self.launcher.load()
        transport = replicas_transport(layout, cluster, ADMIN)
        timeout = FAILOVER_SECONDS if len(cluster.replicas) > 1 else REQUEST_SECONDS
        try:
            yield Client(transport, user_agent="podling-test", request_timeout=timeout)
        finally:
            await transport.close()

    def kubectl(self, *arguments: str, stdin: str | None = None) -> str:
        """Run the real kubectl; returns its standard output, raises KubectlError."""
        done = subprocess.run(
            self.kubectl_command(*arguments),
            env=self.kubectl_environment(),
            input=stdin,
            capture_output=True,
            text=True,
            timeout=KUBECTL_SECONDS,
            check=False,
        )
        if done.returncode:
            raise KubectlError(
                f"kubectl {' '.join(arguments)} ended with {done.returncode}:\n"
                f"{done.stdout}{done.stderr}"
            )
        return done.stdout

    def kubectl_command(self, *arguments: str) -> list[str]:
        program = kubectl_program.find()
        if program is None:
            raise KubectlError(kubectl_program.MISSING)
        return [program, *arguments]

    def kubectl_environment(self) -> dict[str, str]:
        # kubectl keeps discovery on disk for hours; each cluster gets a cache of its own.
        cache = self.launcher.layout.root / "run" / "kubectl-cache"
        return os.environ | {"KUBECONFIG": str(self.kubeconfig), "KUBECACHEDIR": str(cache)}

    @contextlib.contextmanager
    def namespace(self) -> Iterator["ClusterNamespace"]:
        """A new namespace, deleted afterwards without waiting for its end.

        It has its ServiceAccount and `kube-root-ca.crt`, unless their controller is turned off.
        Raises ProbeError if the cluster does not answer.
        """
        name = "test-" + "".join(self._rng.choices(NAME_LETTERS, k=8))
        body = json.dumps({"metadata": {"name": name}}).encode()
        with self._requests() as request:
            request("POST", kinds.NAMESPACE.path(), body)
            if selection.SERVICE_ACCOUNT in selection.enabled(self.launcher.load().controllers):
                wait_for(
                    lambda: b"kube-root-ca.crt" in request("GET", kinds.CONFIG_MAP.path(name), b""),
                    REQUEST_SECONDS,
                    lambda: f"the controllers to fill namespace {name}",
                )
        try:
            yield ClusterNamespace(self, name)
        finally:
            with self._requests() as request:
                request("DELETE", kinds.NAMESPACE.path("", name), b"")

    @contextlib.contextmanager
    def _requests(self) -> Iterator[Callable[[str, str, bytes], bytes]]:
        """Sends method, path and body as administrator: quicker than kubectl, which is optional."""
        cluster = self.launcher.load()
        address, port = cluster.api_address, cluster.api_port
        with ApiProbe.of(self.launcher.layout).session(REQUEST_SECONDS) as session:
            yield lambda method, path, body: session.request(method, address, port, path, body)

    def remove(self) -> None:
        """End the cluster and remove all of it."""
        self.launcher.down(purge=True)
        with contextlib.suppress(OSError):
            self.kubeconfig.parent.rmdir()


@dataclass(frozen=True, slots=True)
class ClusterNamespace:
    """A namespace that belongs to one test."""

    cluster: TestCluster
    name: str

    @property
    def kubeconfig(self) -> Path:
        return self.cluster.kubeconfig

    def client(self) -> contextlib.AbstractAsyncContextManager[Client]:
        return self.cluster.client()

    def kubectl(self, *arguments: str, stdin: str | None = None) -> str:
        return self.cluster.kubectl("--namespace", self.name, *arguments, stdin=stdin)


old_names.restore(__name__)
