"""Implements the CRI calls for pod sandboxes."""

import contextlib
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Executor
from functools import partial
from pathlib import Path

from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system.ids import IdSource
from podling.node.cripb import api_pb2 as cri
from podling.node.isolation_levels import CONTAINER, Feature, default_level
from podling.node.network.address_pool import NetworkError
from podling.node.network.host_ports import HostPort
from podling.node.network.pod_network import PodNetwork
from podling.node.runtime import open_folders
from podling.node.runtime.cri import isolation, levels, statuses
from podling.node.runtime.cri.container_calls import ContainerCalls
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.cri.pod_table import PodTable
from podling.node.runtime.cri.records import SandboxRecord
from podling.node.runtime.cri.shim_client import ShimClient, ShimGone
from podling.node.runtime.nripb import nri_pb2 as nri
from podling.node.runtime.shim import process_table
from podling.node.runtime.shim.protocol import ShimError
from podling.node.runtime.streaming.pod_ports import PodPorts
from podling.node.runtime.streaming.streaming_server import StreamingServer
from podling.traffic.ports.low_ports import forget_address

HOST = "127.0.0.1"
"""The address at which the ports of a host-network pod are reached."""


def host_ports(record: SandboxRecord) -> list[HostPort]:
    """Return the TCP and UDP host ports of a sandbox."""
    return [
        HostPort(
            cri.Protocol.Name(port.protocol), port.host_ip, port.host_port, port.container_port
        )
        for port in record.config.port_mappings
        if port.host_port and port.protocol in (cri.TCP, cri.UDP)
    ]


class SandboxCalls:
    """Implements CRI's sandbox methods. Each takes a request, and may raise CriError."""

    def __init__(
        self,
        table: PodTable,
        shim: ShimClient,
        network: PodNetwork,
        containers: ContainerCalls,
        ids: IdSource,
        remover: Executor,
        streaming: StreamingServer,
        lenient: bool,
    ) -> None:
        """`remover` is the executor that deletes directories, which may be large."""
        self._table = table
        self._lenient = lenient
        self._shim = shim
        self._network = network
        self._containers = containers
        self._notify = containers.plugins.notify
        self._ids = ids
        self._remover = remover
        self._streaming = streaming

    def unary(self) -> list[Callable[..., Awaitable[object]]]:
        return [
            self.RunPodSandbox, self.StopPodSandbox, self.RemovePodSandbox, self.PodSandboxStatus,
            self.ListPodSandbox, self.UpdatePodSandboxResources, self.PortForward,
        ]  # fmt: skip

    def clean_up(self) -> None:
        """Remove the leftovers of sandboxes whose creation or removal was interrupted."""
        for folder in self._table.files.unknown_folders():
            self._remove_folder(folder)

    async def RunPodSandbox(self, request: cri.RunPodSandboxRequest) -> cri.RunPodSandboxResponse:
        self._check(request)
        record = SandboxRecord(
            id=self._ids().replace("-", ""),
            config=request.config,
            created_at=self._table.now(),
            addresses=(),
            handler=request.runtime_handler,
            level=self._level(request.runtime_handler),
        )
        offered = levels.available(self._shim.capabilities, self._network.has_namespaces)
        isolation.check_sandbox(request.config, offered[record.level])
        try:
            await self._create(record)
            await self._notify(nri.RunPodSandbox, record)
            self._check(request)  # Again: the same request may have overtaken this one.
            self._table.files.make_sandbox(record)
        except NetworkError as error:
            raise CriError("unavailable", f"failed to set up the pod's network: {error}") from None
        except (OSError, CriError, ShimError, ShimGone) as error:
            await self._release(record.id)
            await self._notify(nri.RemovePodSandbox, record)
            self._remove_folder(self._table.files.folder(record.id))
            raise CriError("unavailable" if self._shim.trouble else "unknown", str(error)) from None
        self._table.add_sandbox(record)
        return cri.RunPodSandboxResponse(pod_sandbox_id=record.id)

    async def StopPodSandbox(
        self, request: cri.StopPodSandboxRequest
    ) -> cri.StopPodSandboxResponse:
        record = self._table.find_sandbox(request.pod_sandbox_id)
        if record is not None:
            await self._stop(record)
        return cri.StopPodSandboxResponse()

    async def RemovePodSandbox(
        self, request: cri.RemovePodSandboxRequest
    ) -> cri.RemovePodSandboxResponse:
        record = self._table.find_sandbox(request.pod_sandbox_id)
        if record is not None:
            await self._stop(record)
            for container in self._table.containers(record.id):
                await self._containers.remove(container)
            self._remove_folder(self._table.files.delete_sandbox(record.id))
            self._table.drop_sandbox(record)
            await self._notify(nri.RemovePodSandbox, record)
        return cri.RemovePodSandboxResponse()

    async def PodSandboxStatus(
        self, request: cri.PodSandboxStatusRequest
    ) -> cri.PodSandboxStatusResponse:
        record = self._table.sandbox(request.pod_sandbox_id)
        return cri.PodSandboxStatusResponse(
            status=statuses.sandbox_status(record),
            containers_statuses=[
                self._table.status(container) for container in self._table.containers(record.id)
            ],
            timestamp=self._table.now(),
        )

    async def ListPodSandbox(
        self, request: cri.ListPodSandboxRequest
    ) -> cri.ListPodSandboxResponse:
        wanted = request.filter
        found = []
        for record in self._table.sandboxes():
            item = statuses.sandbox(record)
            if not record.id.startswith(wanted.id):
                continue
            if wanted.HasField("state") and wanted.state.state != item.state:
                continue
            if statuses.matches(wanted.label_selector, item.labels):
                found.append(item)
        return cri.ListPodSandboxResponse(items=found)

    async def UpdatePodSandboxResources(
        self, request: cri.UpdatePodSandboxResourcesRequest
    ) -> cri.UpdatePodSandboxResourcesResponse:
        record = self._table.sandbox(request.pod_sandbox_id)
        await self._notify(nri.UpdatePodSandbox, record, request.resources)
        record = self._table.sandbox(record.id)  # It may have been removed meanwhile.
        self._containers.cgroups.update_sandbox(record, request.resources)
        self._table.files.save_sandbox(record)
        await self._notify(nri.PostUpdatePodSandbox, record)
        return cri.UpdatePodSandboxResourcesResponse()

    async def PortForward(self, request: cri.PortForwardRequest) -> cri.PortForwardResponse:
        """Return a port-forward URL. The client may also name ports when it connects."""
        record = self._table.sandbox(request.pod_sandbox_id)
        if not record.ready:
            raise CriError("failed_precondition", f"pod sandbox {record.id} is stopped")
        wrong = [port for port in request.port if not 0 < port < 65536]
        if wrong:
            raise CriError("invalid_argument", f"{wrong[0]} is not a valid port")
        address = record.addresses[0] if record.addresses else record.socket_address or HOST
        pod = PodPorts(
            address,
            partial(self._processes, record.id),
            record.has_network_namespace,
            self._lenient,
        )
        return cri.PortForwardResponse(url=self._streaming.forward_url(pod, request.port))

    async def _create(self, record: SandboxRecord) -> None:
        """Attach a sandbox to the network, and have the shim create its namespaces."""
        namespace = None
        record.socket_address = self._network.node_address
        if not record.host_network:
            attached = await self._network.attach(
                record.id,
                host_ports(record),
                own_namespace=record.level == CONTAINER,
                preferred=self._former_address(record),
            )
            record.addresses, namespace = attached.addresses, attached.namespace
            record.socket_address = "" if namespace else record.addresses[0]
            forget_address(record.socket_address)
        with contextlib.closing(namespace) if namespace else contextlib.nullcontext():
            machine = self._containers.machine
            if namespace and (access := machine.access_of(record)) and not access.is_open:
                self._network.close_machine(record.id, access.openings, machine.outer_addresses())
            if record.isolated:
                path = namespace.path if namespace else ""
                spec = isolation.sandbox_spec(record.config, path, self._offered()[record.level])
                await self._shim.create_sandbox(record.id, spec)

    def _former_address(self, record: SandboxRecord) -> str:
        """Return the address that a pod had last, or "".

        With the same address, a pod that starts again is reachable before any EndpointSlice is
        rewritten. That matters if it serves the admission webhook which would have to allow that.
        """
        uid = record.config.metadata.uid
        earlier = [
            (each.created_at, each.former_address)
            for each in self._table.sandboxes()
            if each.former_address and each.config.metadata.uid == uid
        ]
        return max(earlier)[1] if earlier else ""

    def _offered(self) -> dict[str, list[Feature]]:
        return levels.available(self._shim.capabilities, self._network.has_namespaces)

    def _processes(self, sandbox_id: str) -> Iterator[int]:
        """Return the PIDs of all processes in a sandbox."""
        for container in self._table.containers(sandbox_id):
            process = self._table.process(container.id)
            if process is not None and not process.finished_at:
                yield process.pid
                yield from process_table.descendants(process.pid)

    def _level(self, handler: str) -> str:
        offered = self._offered()
        if handler and handler not in offered:
            raise CriError(
                "invalid_argument",
                f'no runtime handler "{handler}": this node offers {", ".join(offered)}',
            )
        return handler or default_level(offered)

    def _check(self, request: cri.RunPodSandboxRequest) -> None:
        metadata = request.config.metadata
        if not metadata.name or not metadata.uid:
            raise CriError("invalid_argument", "a pod sandbox needs metadata with name and uid")
        for record in self._table.sandboxes():
            if record.config.metadata == metadata:
                raise CriError(
                    "already_exists",
                    f"pod sandbox {metadata.namespace}/{metadata.name} attempt {metadata.attempt} "
                    f"exists as {record.id}",
                )

    async def _stop(self, record: SandboxRecord) -> None:
        for container in self._table.containers(record.id):
            await self._containers.stop(container, grace=0)
        self._containers.cgroups.remove(record.id)
        if record.ready:
            if not record.host_network:
                forget_address(record.socket_address)
            await self._notify(nri.StopPodSandbox, record)
            await self._release(record.id)
        if record.ready:  # Unless another call has stopped it meanwhile.
            self._table.stop_sandbox(record)

    async def _release(self, sandbox_id: str) -> None:
        await self._network.detach(sandbox_id)
        with contextlib.suppress(ShimGone):  # Then it is deleted when the shim is back.
            await self._shim.delete_sandbox(sandbox_id)

    def _remove_folder(self, folder: Path) -> None:
        self._remover.submit(open_folders.remove, folder)
        self._remover.submit(remove_tree, folder)
