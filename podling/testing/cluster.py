"""Handles to a running cluster and to one of its namespaces, for tests."""

import contextlib
import json
import random
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from podling.cluster.admin_client import AdminClient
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
from podling.testing.handle import KUBECTL_SECONDS as KUBECTL_SECONDS
from podling.testing.handle import ClusterHandle
from podling.testing.handle import KubectlError as KubectlError

NAME_LETTERS = "bcdfghjklmnpqrstvwxz2456789"
UP_SECONDS = 180.0
"""The timeout of `up` in seconds, long enough for a busy machine. Exits are noticed immediately."""
REQUEST_SECONDS = 60.0
FAILOVER_SECONDS = 5.0
"""The request timeout with several replicas. It is short so that a frozen replica is soon
skipped.
"""


class TestCluster(ClusterHandle):
    """A running cluster for tests, with access through a client and through kubectl."""

    __test__ = False  # not a test class, whatever its name

    def __init__(self, launcher: LocalCluster, tether: int, rng: random.Random) -> None:
        self.launcher = launcher
        self._tether = tether
        self.chaos = Chaos(launcher, rng)
        self._rng = rng

    def up(self, spec: ClusterSpec | None = None) -> None:
        """Start the processes that are not running and wait until all is Ready."""
        self.launcher.up(spec or ClusterSpec(), UP_SECONDS, self._tether)

    @property
    def kubeconfig(self) -> Path:
        """The path of the administrator's kubeconfig, which works with any client."""
        return self.launcher.layout.kubeconfig

    @property
    def api(self) -> AdminClient:
        return AdminClient.of(self.launcher.layout)

    @property
    def directory(self) -> Path:
        return self.launcher.layout.root / "run"

    @contextlib.asynccontextmanager
    async def client(self) -> AsyncIterator[Client]:
        """Yield Podling's own API client, authenticated as administrator."""
        layout = self.launcher.layout
        cluster = self.launcher.load()
        transport = replicas_transport(layout, cluster, ADMIN)
        timeout = FAILOVER_SECONDS if len(cluster.replicas) > 1 else REQUEST_SECONDS
        try:
            yield Client(transport, user_agent="podling-test", request_timeout=timeout)
        finally:
            await transport.close()

    @contextlib.contextmanager
    def namespace(self) -> Iterator["ClusterNamespace"]:
        """Yield a new namespace, and delete it afterwards without waiting for the deletion to
        finish.

        It has its ServiceAccount and `kube-root-ca.crt`, unless their controller is turned off.
        Raises ProbeError if the cluster does not respond.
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
        """Yield a function that sends an admin request. It is faster than kubectl, which is
        optional.
        """
        cluster = self.launcher.load()
        address, port = cluster.api_address, cluster.api_port
        with ApiProbe.of(self.launcher.layout).session(REQUEST_SECONDS) as session:
            yield lambda method, path, body: session.request(method, address, port, path, body)

    def remove(self) -> None:
        """Stop the cluster and remove all its files."""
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
