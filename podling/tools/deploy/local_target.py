"""The `Target` for the cluster in a directory of this machine."""

import contextlib
import os
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from functools import cached_property, partial

from podling.admin.images import sharing
from podling.admin.projects import packing
from podling.aiokit.system import os_errors
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster import images as mappings
from podling.cluster import platforms
from podling.cluster.config import optional_parts
from podling.cluster.errors import LauncherError
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.state import clock_file, cluster_file
from podling.cluster.state.cluster_file import Cluster
from podling.cluster.user_ids import user_namespace
from podling.diagnosis.findings import Diagnosis
from podling.kube import kinds
from podling.kube.client import kubeconfig
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.launcher import host_ports, image_loading, image_volumes
from podling.launcher.checks import applications
from podling.launcher.machine_ports import MachinePorts
from podling.node import real_images
from podling.node.images import descriptors, packed_names, references
from podling.node.images.image_store import ImageStore
from podling.node.runtime.cri.images import ImageTable
from podling.tools.deploy import addresses, own_objects
from podling.tools.deploy.model import Project, Service

HOST_PORT_SECONDS = 3.0


class LocalTarget:
    def __init__(self, layout: Layout, say: Callable[[str], None]) -> None:
        self._layout = layout
        self._say = say

    @cached_property
    def _cluster(self) -> Cluster:
        return cluster_file.load(self._layout.cluster_file)

    @contextlib.asynccontextmanager
    async def connect(self) -> AsyncIterator[Client]:
        url = self._cluster.api_url
        try:
            transport = kubeconfig.transport(kubeconfig.load(self._layout.kubeconfig))
        except kubeconfig.KubeconfigError as error:
            raise LauncherError(str(error)) from None
        try:
            yield Client(transport, user_agent=own_objects.MANAGER)
        except ApiError as error:
            raise LauncherError(error.message) from None
        except TransportError as error:
            raise LauncherError(
                f"the cluster at {url} does not respond ({error}); start it with: podling up"
            ) from None
        finally:
            await transport.close()

    @contextlib.contextmanager
    def destination(self) -> Iterator[packing.Destination]:
        image_loading.prepare_store(self._layout)
        with ImageStore(self._layout.image_store).importing():
            yield packing.Destination(self._layout.image_store, platforms.own(), self._layout)

    def volumes_of(self, image: str) -> list[str] | None:
        return image_volumes.declared(self._layout, image)

    def share(self, images: Sequence[str], seconds: float) -> None:
        user_namespace.call(self._layout, partial(_name, self._layout, images))
        if (
            images
            and self._layout.cluster_file.exists()
            and (why := sharing.publish(self._layout, images, seconds))
        ):
            self._say(f"warning: {why}")

    def salt(self) -> bytes:
        try:
            return self._layout.key(ADMIN).read_bytes()
        except FileNotFoundError:
            return os.urandom(32)

    def now(self) -> float:
        return system_wall_clock() + (
            0.0 if self._cluster.machine else clock_file.load(self._layout)
        )

    def machines(self) -> Mapping[str, str]:
        return applications.machines(self._layout, self._cluster)

    def aimed(self, diagnosis: Diagnosis) -> Diagnosis:
        return applications.aimed_at(self._layout, diagnosis)

    async def addresses(self, client: Client, project: Project) -> list[str]:
        cluster = self._cluster
        ports = MachinePorts(self._layout, cluster)
        services = (await client.list(kinds.SERVICE, project.name)).items
        stored = {meta.name(each): each for each in services}
        direct, named = [], []
        for service in project.services:
            published = [each for each in service.ports if each.is_published]
            if published and (live := stored.get(service.name)):
                for port in published:
                    address, number = ports.from_shell(live["spec"]["clusterIP"], *port[:2])
                    scheme = "http" if port == addresses.http_port(service) else port.protocol
                    direct.append(f"{service.name}: {scheme.lower()}://{address}:{number}")
                direct += await self._on_host(client, service, live)
        if cluster.nodes and optional_parts.INGRESS not in optional_parts.parse(cluster.disable):
            taken = {
                rule.get("host")
                for each in (await client.list(kinds.INGRESS)).items
                if meta.namespace(each) != project.name
                for rule in each["spec"].get("rules") or ()
            }
            named = [
                f"{name}: http://{host}:{cluster.local_ingress_ports[0]}"
                for name, host in addresses.hosts(project).items()
                if host not in taken and cluster.default_ingress_class
            ]
        return [*direct, *named]

    def is_stand_in(self, image: str, image_id: str) -> bool:
        if packed_names.is_packed(image) or image_id != real_images.program_id(image):
            return False
        return not ImageTable(mappings.ImageTable(self._layout)).mapped(image)

    async def _on_host(self, client: Client, service: Service, stored: Object) -> list[str]:
        if not service.host_ports:
            return []
        problems = await host_ports.host_port_problems(client, stored, HOST_PORT_SECONDS)
        for number, problem in problems.items():
            self._say(f"warning: {service.name} does not answer at localhost:{number}: {problem}")
        lines, http = [], addresses.http_port(service)
        for address, number, port, protocol in service.host_ports:
            scheme = "http" if http and http[:2] == (port, protocol) else protocol.lower()
            host = "localhost" if address in ("127.0.0.1", "0.0.0.0") else address
            lines += [f"{service.name}: {scheme}://{host}:{number}"] * (number not in problems)
        return lines


def _name(layout: Layout, images: Sequence[str]) -> None:
    store = ImageStore(layout.image_store)
    try:
        for each in images:
            manifest = descriptors.describe(store.blob(each.rpartition("@")[2]).read_bytes())
            store.name(references.parse(each), manifest, pinned=True)
    except (OSError, ValueError) as error:
        raise LauncherError(os_errors.describe(error)) from None  # `call` passes on no other kind.
