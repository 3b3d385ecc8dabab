"""The CRI server as a component of the node process: wires its parts together."""

import contextlib
import logging
import os
import random
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import grpc.aio

from podling.aiokit.concurrency.tasks import TaskSet, contain
from podling.aiokit.system.ids import IdSource
from podling.aiokit.timing.clock import WallClock
from podling.node.images.image_store import ImageStore
from podling.node.images.pulling import Puller
from podling.node.images.registry_settings import RegistrySettings
from podling.node.network.pod_network import PodNetwork
from podling.node.runtime.cri import image_sweeper, rpc, stopped_sandboxes
from podling.node.runtime.cri.closed_paths import ClosedPaths
from podling.node.runtime.cri.container_calls import ContainerCalls, Reach
from podling.node.runtime.cri.container_images import ContainerImages
from podling.node.runtime.cri.container_process import DEFAULT_ENVIRONMENT
from podling.node.runtime.cri.events import EventStream
from podling.node.runtime.cri.given_paths import GivenPaths
from podling.node.runtime.cri.image_calls import ImageCalls
from podling.node.runtime.cri.images import ImageTable
from podling.node.runtime.cri.machine_access import Machine
from podling.node.runtime.cri.memory_watch import MemoryWatch
from podling.node.runtime.cri.node_calls import NodeCalls
from podling.node.runtime.cri.nri.plugins import Plugins
from podling.node.runtime.cri.pod_table import PodTable
from podling.node.runtime.cri.postgres_watch import PostgresWatch
from podling.node.runtime.cri.record_files import RecordFiles
from podling.node.runtime.cri.sandbox_calls import SandboxCalls, host_ports
from podling.node.runtime.cri.shim_client import ShimClient, ShimGone
from podling.node.runtime.cri.stats.stats_calls import StatsCalls
from podling.node.runtime.cri.substitutes import StandInRules
from podling.node.runtime.shim.protocol import ProcessRecord, ShimError
from podling.node.runtime.shim.server import SOCKET_PATH_LIMIT
from podling.node.runtime.streaming.streaming_server import StreamingServer

log = logging.getLogger(__name__)

MESSAGE_LIMIT = 40 * 1024 * 1024
"""The largest gRPC message in bytes; it fits an exec response with 16 MiB of each output. Clients
must raise `grpc.max_receive_message_length` to match; upstream's kubelet accepts 16 MiB.
"""

STOP_GRACE = 1.0
"""Seconds that calls in progress get to finish when the server stops."""


@dataclass(frozen=True, slots=True)
class RuntimeConfig:
    """The settings of one node's CRI server."""

    socket_path: Path
    """The path of the CRI socket: at most 107 bytes, in a directory that exists."""
    state_dir: Path
    """The directory for the server's records and the pods' own files; it is created if missing."""
    shim_socket: Path
    """`ShimConfig.socket_path` of the node's shim."""
    image_store: Path
    """The directory of pulled images, which the nodes of one machine may share."""
    images: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """Maps image names, with or without tag, to commands of this node with their arguments."""
    environment: Mapping[str, str] = field(default_factory=dict)
    """The variables that every container gets, such as `PATH`; its own take precedence."""
    registries: RegistrySettings = field(default_factory=RegistrySettings)
    nri_socket: Path | None = None
    """The socket on which NRI plugins connect; None turns NRI off."""
    pod_logs: Path | None = None
    """The directory with the logs of all sandboxes, even those recorded before it was moved."""
    shim_timeout: float = 5.0
    """Seconds to wait for the shim when starting."""
    stand_ins: StandInRules = field(default_factory=StandInRules)
    lenient: bool = True
    """Whether a pull falls back on the stored image, and a port-forward on the pod's address."""
    oom_kill: bool = False
    """Whether to kill a container that exceeds a memory limit which no cgroup enforces."""
    machine: Machine = field(default_factory=Machine)
    sweep_interval: float = 30.0
    """Seconds between two searches for the files of replaced images."""


class RuntimeServer:
    """Serves CRI v1. May be stopped and started at any time: containers run on meanwhile."""

    name = "runtime"

    def __init__(
        self,
        config: RuntimeConfig,
        network: PodNetwork,
        wall_clock: WallClock,
        ids: IdSource,
        rng: random.Random,
    ) -> None:
        self._config = config
        self._network = network
        self._ids = ids
        self._clock = wall_clock
        self._events = EventStream()
        self._table = PodTable(
            RecordFiles(config.state_dir, config.pod_logs), self._events, wall_clock
        )
        self._shim = ShimClient(
            config.shim_socket, rng, self._snapshot, self._table.set_process, config.lenient
        )
        self._streaming = StreamingServer(ids)
        self._tasks = TaskSet("runtime", contain)
        self.servicer = rpc.Servicer(self._events, self._tasks)
        """The servicer for a client in this process; its methods exist after `start`."""
        self._remover: ThreadPoolExecutor | None = None
        self._plugins: Plugins | None = None
        self._server: grpc.aio.Server | None = None

    @property
    def table(self) -> PodTable:
        """The node's sandboxes and containers, for reading."""
        return self._table

    def search_path(self, address: str) -> Sequence[str]:
        """Return the search domains of the pod with this address, if it has no resolv.conf."""
        for record in self._table.sandboxes():
            if address in record.addresses and not record.isolated:
                return record.config.dns_config.searches
        return ()

    async def start(self) -> None:
        """Load the records, connect to the shim, and start serving.

        Raises StateError if a record is damaged, ShimGone if there is no shim, and OSError if the
        socket cannot be bound.
        """
        path = self._config.socket_path
        if len(os.fsencode(path)) > SOCKET_PATH_LIMIT:
            raise OSError(f"socket path {path} is longer than {SOCKET_PATH_LIMIT} bytes")
        self._table.load()
        for record in self._table.sandboxes():
            await self._network.restore(record.id, record.addresses, host_ports(record))
        await self._shim.start(self._config.shim_timeout)
        memory = MemoryWatch(self._table, self._shim, self._tasks, kills=self._config.oom_kill)
        self._table.on_limits_set = memory.add
        for container in self._table.containers():
            memory.add(container)
        # Threads start with the first directory to remove, not before.
        self._remover = ThreadPoolExecutor(1, thread_name_prefix="runtime-files")
        await self._streaming.start()
        self._server = self._serve(self._remover)
        if self._plugins and self._config.nri_socket:
            await self._plugins.listen(self._config.nri_socket)
        before = os.umask(0o177)
        try:
            bound = self._server.add_insecure_port(f"unix:{path}")
        finally:
            os.umask(before)
        if not bound:
            raise OSError(f"cannot serve CRI at {path}")
        await self._server.start()

    async def stop(self) -> None:
        self._events.close()
        if self._server is not None:
            await self._server.stop(STOP_GRACE)
        await self._streaming.stop()
        await self._tasks.close()
        await self._network.close()
        await self._shim.stop()
        if self._plugins is not None:
            await self._plugins.close()
        if self._remover is not None:
            self._remover.shutdown(wait=True, cancel_futures=False)
        self._config.socket_path.unlink(missing_ok=True)

    def _serve(self, remover: ThreadPoolExecutor) -> grpc.aio.Server:
        table = self._table
        store = ImageStore(self._config.image_store)
        mappings = ImageTable(self._config.images)
        search_path = {**DEFAULT_ENVIRONMENT, **self._config.environment}["PATH"]
        given = GivenPaths(mappings, search_path)
        table.on_ending = ClosedPaths(table, self._shim, given.homes).note
        images = ContainerImages(
            mappings,
            store,
            Puller(store, remover, self._config.registries),
            self._has_mount_namespaces,
            search_path,
            self._config.stand_ins,
            self._config.lenient,
        )
        containers = ContainerCalls(
            table, self._shim, images, self._ids, self._config.environment, self._streaming,
            remover, Reach(given, self._config.machine),
        )  # fmt: skip
        sandboxes = SandboxCalls(
            table, self._shim, self._network, containers, self._ids, remover, self._streaming,
            self._config.lenient,
        )  # fmt: skip
        self._plugins = containers.plugins
        sandboxes.clean_up()
        table.on_started = PostgresWatch(table, self._tasks, containers.ExecSync).add
        for container in table.containers():
            table.on_started(container)
        self._tasks.keep(lambda: stopped_sandboxes.strip_all(table, remover), name="strip")
        interval = self._config.sweep_interval
        self._tasks.keep(lambda: image_sweeper.run(store, self._clock, interval), name="sweeper")
        calls = [
            *NodeCalls(self._shim, self._network).unary(),
            *sandboxes.unary(),
            *containers.unary(),
            *StatsCalls(table, containers.cgroups).unary(),
        ]
        server: grpc.aio.Server = grpc.aio.server(
            options=[
                ("grpc.max_send_message_length", MESSAGE_LIMIT),
                ("grpc.max_receive_message_length", MESSAGE_LIMIT),
            ]
        )
        server.add_generic_rpc_handlers(
            (
                self.servicer.runtime_service(calls),
                self.servicer.image_service(ImageCalls(table, images, store).unary()),
            )
        )
        return server

    def _has_mount_namespaces(self) -> bool:
        return self._shim.capabilities.get("mount_namespace", "none") != "none"

    def _snapshot(self, processes: list[ProcessRecord]) -> None:
        for process_id in self._table.set_processes(processes):
            # Its record went while the shim was away: no request will refer to it.
            self._tasks.spawn(self._drop_process(process_id), name="drop-process")
        for sandbox_id in self._table.set_sandboxes(self._shim.sandboxes):
            self._tasks.spawn(self._drop_sandbox(sandbox_id), name="drop-sandbox")

    async def _drop_sandbox(self, sandbox_id: str) -> None:
        await self._network.detach(sandbox_id)
        with contextlib.suppress(ShimGone):
            await self._shim.delete_sandbox(sandbox_id)

    async def _drop_process(self, process_id: str) -> None:
        log.warning("killing process %s, which belongs to no container", process_id)
        try:
            await self._shim.stop_process(process_id, 9, 0)
            await self._shim.forget(process_id)
        except (ShimError, ShimGone) as error:
            log.error("cannot remove orphaned process %s: %s", process_id, error)
