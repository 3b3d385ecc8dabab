"""The `Connection` to the cluster whose directory is on this machine.

What only a deploy needs is imported on use, so that the commands which only read start quickly.
"""

import contextlib
import shlex
from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.platforms import Platform
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster
from podling.deploy.targets.connection import LocalSite
from podling.diagnosis.findings import Diagnosis
from podling.kube.client import kubeconfig
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError

if TYPE_CHECKING:
    from podling.deploy.packing.packing import Destination


class LocalConnection:
    credential_files = ()  # A cluster's directory is never packed.
    where = ""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout
        self.description = f"the cluster in {layout.root}"

    @cached_property
    def _cluster(self) -> Cluster:
        return cluster_file.load(self._layout.cluster_file)

    @cached_property
    def config(self) -> kubeconfig.Kubeconfig:
        try:
            _ = self._cluster
            return kubeconfig.load(self._layout.kubeconfig)
        except kubeconfig.KubeconfigError as error:
            raise LauncherError(str(error)) from None
        except LauncherError as error:
            if self._layout.cluster_file.exists():
                raise
            raise LauncherError(f"{error}, or name another with --kubeconfig") from None

    def command(self, group: str, verb: str, *words: str) -> str:
        return shlex.join([*self._layout.program(), group, verb, *words])

    async def check(self, client: Client) -> None:
        """Do nothing: TLS with the cluster's own certificate authority proves that the server is
        Podling.
        """

    def explain(self, error: ApiError | TransportError, project: str) -> str:
        if isinstance(error, ApiError):
            return error.message
        url = self._cluster.api_url
        return f"the cluster at {url} does not respond ({error}); start it with: podling up"

    @contextlib.contextmanager
    def destination(self, project: str, platform: Platform) -> Iterator[Destination]:
        """Yield the cluster's own image store, so that packing into it leaves nothing to upload."""
        from podling.deploy.packing.packing import Destination
        from podling.launcher import image_loading
        from podling.node.images.image_store import ImageStore

        image_loading.prepare_store(self._layout)
        with ImageStore(self._layout.image_store).importing():
            yield Destination(self._layout.image_store, platform, self._layout)

    def uploaded(self, to: Destination, images: Sequence[str]) -> None:
        """Do nothing, because the cluster removes unused blobs from its own store."""

    def aimed(self, diagnosis: Diagnosis) -> Diagnosis:
        from podling.launcher.checks import applications

        return applications.aimed_at(self._layout, diagnosis)

    def from_shell(self, address: str, port: int, protocol: str) -> tuple[str, int]:
        from podling.launcher.machine_ports import MachinePorts

        return MachinePorts(self._layout, self._cluster).from_shell(address, port, protocol)

    def site(self, site: LocalSite) -> str:
        return f"http://{site.host}:{self._cluster.local_ingress_ports[0]}"
