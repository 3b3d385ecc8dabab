"""Implements the CRI calls for containers."""

import asyncio
import contextlib
import copy
import json
import logging
import posixpath
import signal
from collections.abc import Awaitable, Callable, Mapping
from concurrent.futures import Executor
from dataclasses import replace
from typing import NamedTuple

from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system.ids import IdSource
from podling.node import container_notes
from podling.node.cripb import api_pb2 as cri
from podling.node.images import packed_names
from podling.node.runtime import open_folders
from podling.node.runtime.cri import (
    confinement,
    container_process,
    given_paths,
    images,
    isolation,
    kept_files,
    known_accounts,
    packed_volumes,
    port_owners,
    postgres_passwords,
    seccomp_profiles,
    shown_limits,
    statuses,
)
from podling.node.runtime.cri.container_images import ContainerImages
from podling.node.runtime.cri.cri_errors import Code, CriError
from podling.node.runtime.cri.machine_access import Machine
from podling.node.runtime.cri.nri.plugins import Plugins
from podling.node.runtime.cri.packed_containers import PackedContainer
from podling.node.runtime.cri.packed_images import PackedImage
from podling.node.runtime.cri.pod_cgroups import PodCgroups, limits_of
from podling.node.runtime.cri.pod_table import PodTable
from podling.node.runtime.cri.records import ContainerRecord, SandboxRecord
from podling.node.runtime.cri.shim_client import ShimClient, ShimGone
from podling.node.runtime.cri.volume_filling import VolumeFilling
from podling.node.runtime.nripb import nri_pb2 as nri
from podling.node.runtime.shim.protocol import (
    AWAITS_CLIENT,
    GRANTS,
    KEPT,
    MACHINE_ACCESS,
    ONLY_SHOWN,
    SIGNALS_ALL,
    ULIMITS,
    ErrorCode,
    ExecSpec,
    Grants,
    ShimError,
)
from podling.node.runtime.streaming.process_streams import Wanted
from podling.node.runtime.streaming.remote_command import CommandError
from podling.node.runtime.streaming.streaming_server import StreamingServer

log = logging.getLogger(__name__)


_NO_ULIMITS = container_notes.OLD_SHIM.replace("run one-off commands", "set ulimits")
_CODES: Mapping[ErrorCode, Code] = {
    "not_found": "not_found",
    "exists": "already_exists",
    "invalid": "invalid_argument",
    "not_running": "failed_precondition",
    "start_failed": "unknown",
    "internal": "unknown",
}


class Reach(NamedTuple):
    """What decides which of the machine's files and servers a container gets."""

    files: given_paths.GivenPaths
    servers: Machine


class ContainerCalls:
    """Implements CRI's container methods. Each takes a request, and may raise CriError."""

    def __init__(
        self,
        table: PodTable,
        shim: ShimClient,
        container_images: ContainerImages,
        ids: IdSource,
        environment: Mapping[str, str],
        streaming: StreamingServer,
        remover: Executor,
        reach: Reach,
    ) -> None:
        """`environment` holds the variables that every container gets besides its own.

        `remover` is the executor that deletes containers' files, which may be many.
        """
        self._table = table
        self._shim = shim
        self.cgroups = PodCgroups(shim)
        self.plugins = Plugins(table, self.cgroups)
        self._images = container_images
        self._ids = ids
        self._environment = environment
        self._given, self.machine = reach
        self._streaming = streaming
        self._remover = remover
        self._starting: dict[str, asyncio.Event] = {}
        """The containers that are being started, each with an event that is set when that is
        done.
        """

    def unary(self) -> list[Callable[..., Awaitable[object]]]:
        return [
            self.CreateContainer, self.StartContainer, self.StopContainer, self.RemoveContainer,
            self.ListContainers, self.ContainerStatus, self.UpdateContainerResources,
            self.ReopenContainerLog, self.ExecSync, self.Exec,
            self.Attach,
        ]  # fmt: skip

    async def CreateContainer(
        self, request: cri.CreateContainerRequest
    ) -> cri.CreateContainerResponse:
        sandbox = self._table.sandbox(request.pod_sandbox_id)
        config = request.config
        self._check(config, sandbox.id)
        isolation.check_container(config, sandbox)
        if container_process.awaits_client(sandbox):
            self._require_of_shim(AWAITS_CLIENT, container_notes.OLD_SHIM)
        if container_notes.ULIMITS in config.annotations:
            self._require_of_shim(ULIMITS, _NO_ULIMITS)
        container_process.localize_paths(config)
        log_path = ""
        if config.log_path and sandbox.config.log_directory:
            log_path = posixpath.join(sandbox.config.log_directory, config.log_path)
        record = ContainerRecord(
            # Log shippers recognize the name of a log only by an ID of 64 characters.
            id=(self._ids() + self._ids()).replace("-", ""),
            sandbox_id=sandbox.id,
            config=config,
            created_at=self._table.now(),
            argv=(),
            log_path=log_path,
            seccomp=seccomp_profiles.program(config.linux.security_context),
        )
        with self._images.reading():
            name = config.image.image
            await self._images.packed.renew_dates([name, *(m.image.image for m in config.mounts)])
            project = self._images.packed.open(name) if packed_names.is_packed(name) else None
            try:
                await self._prepare(record, sandbox, project)
                await self.plugins.notify(nri.CreateContainer, record)
                self._check(config, sandbox.id)  # Again: other calls may have overtaken this one.
                self._table.files.save_container(record)
            except CriError, OSError:
                self._remover.submit(remove_tree, self._table.files.changes(record))
                await self.plugins.notify(nri.RemoveContainer, record)
                raise
            record_path = self._table.files.record_path(sandbox.id, record.id)
            self._images.hold(record, record_path)
            if project:
                self._images.packed.hold(project, record_path)
        self._table.add_container(record)
        await self.plugins.notify(nri.PostCreateContainer, record)
        return cri.CreateContainerResponse(container_id=record.id)

    async def _prepare(
        self, record: ContainerRecord, sandbox: SandboxRecord, project: PackedImage | None
    ) -> None:
        """Settle a new container's user, files and volumes. Raises CriError and OSError."""
        config, files, loop = record.config, self._table.files, asyncio.get_running_loop()
        security = config.linux.security_context
        if confinement.applies(sandbox):
            confinement.check_level(sandbox)
            if project or not self._images.find(config.image.image, sandbox.level):
                self._given.check_confined(
                    project or config.image.image, confinement.is_limited(config)
                )
        if security.run_as_username and (
            project
            or not self._images.find(config.image.image, sandbox.level)
            or self._images.keeps_stand_in(config.image)
        ):
            known_accounts.resolve(security)
        packed = PackedContainer(project, record, sandbox) if project else None
        if container_process.other_user(record) and not sandbox.isolated:
            open_folders.provide(files.folder(sandbox.id), files.changes(record).name)
        changes = files.changes(record)
        own, kept = changes / "image", kept_files.provide(record, sandbox)
        self._images.apply_volumes(record, sandbox)
        mounts = [copy.copy(each) for each in config.mounts]
        fills = container_notes.FILL_VOLUMES in config.annotations
        filling = VolumeFilling(record, project.stored.layers if project else ()) if fills else None
        if record.image_volumes:
            await loop.run_in_executor(None, packed_volumes.provide, record, sandbox, changes)
        if packed:
            await loop.run_in_executor(None, packed.prepare, own, kept)
        else:
            self._images.apply(record, sandbox, own)
        if record.image is None and not security.privileged:
            grants = await self._grants(config, sandbox, project)
            record.grants = given_paths.of_container(grants, record, sandbox, mounts)
        if filling:
            await loop.run_in_executor(None, filling.run)
        postgres_passwords.require(record, sandbox, own, self._table.containers(sandbox.id))

    async def _grants(
        self, config: cri.ContainerConfig, sandbox: SandboxRecord, project: PackedImage | None
    ) -> Grants:
        """Return what a container on the node's files gets by its image. Raises CriError."""
        wanted = project or config.image.image
        is_confined, is_limited = confinement.applies(sandbox), confinement.is_limited(config)
        choice = None if project else await self._images.choose(config.image)
        program = choice.match.program if choice and choice.is_other_version else ""
        # An older shim cannot hide the rest, and `podling status` says so.
        can_hide = ONLY_SHOWN in self._shim.capabilities
        grants = self._given.of_image(wanted, program, is_confined, is_limited and can_hide)
        if is_confined:
            confinement.check_mounts(config.mounts, grants)
        return self._given.without_backups(grants, wanted) if is_limited else grants

    async def StartContainer(
        self, request: cri.StartContainerRequest
    ) -> cri.StartContainerResponse:
        record = self._table.container(request.container_id)
        if record.started or record.id in self._starting:
            raise CriError("failed_precondition", f"container {record.id} has already been started")
        sandbox = self._table.sandbox(record.sandbox_id)
        files = self._table.files
        folder = files.folder(sandbox.id)
        if (user := container_process.other_user(record)) and not sandbox.isolated:
            open_folders.hand_over(folder, files.changes(record).name, user)
        spec = container_process.process_spec(record, sandbox, folder, self._environment)
        if self._shim.trouble:
            raise CriError("unavailable", self._shim.trouble)
        if spec.signals_all and SIGNALS_ALL not in self._shim.capabilities:
            spec = replace(spec, signals_all=False)
        kept = kept_files.find(record, sandbox)
        if kept and sandbox.isolated and KEPT in self._shim.capabilities:
            spec = replace(spec, root=replace(spec.root, kept=str(kept)))
        if record.grants and GRANTS in self._shim.capabilities:
            own = [*filter(None, (files.changes(record), kept))]
            grants = given_paths.with_own_directories(record.grants, sandbox, folder, own)
            spec = replace(spec, grants=grants)
        if MACHINE_ACCESS in self._shim.capabilities:
            spec = replace(spec, machine_access=self.machine.access_of(sandbox))
        if not sandbox.ready:
            raise CriError("failed_precondition", f"pod sandbox {sandbox.id} is stopped")
        settled = self._starting[record.id] = asyncio.Event()
        try:
            await self.plugins.notify(nri.StartContainer, record)
            spec = self.cgroups.create(sandbox, record, spec)
            process = await _launched(self._shim.start_process(record.id, spec))
            self._table.set_process(process)
            self._table.on_limits_set(record)
            self._table.on_started(record)
            with contextlib.suppress(OSError):  # It runs, even if the disk is full.
                self._table.files.save_container(record)
        finally:
            del self._starting[record.id]
            settled.set()
        if self._table.state(record) == cri.CONTAINER_RUNNING:
            await self.plugins.notify(nri.PostStartContainer, record)
        return cri.StartContainerResponse()

    async def StopContainer(self, request: cri.StopContainerRequest) -> cri.StopContainerResponse:
        record = self._table.find_container(request.container_id)
        if record is not None:
            await self.stop(record, grace=float(request.timeout))
        return cri.StopContainerResponse()

    async def RemoveContainer(
        self, request: cri.RemoveContainerRequest
    ) -> cri.RemoveContainerResponse:
        record = self._table.find_container(request.container_id)
        if record is not None:
            await self.remove(record)
        return cri.RemoveContainerResponse()

    async def ListContainers(
        self, request: cri.ListContainersRequest
    ) -> cri.ListContainersResponse:
        wanted = request.filter
        found = []
        for record in self._table.containers(wanted.pod_sandbox_id):
            item = statuses.container(record, self._table.process(record.id))
            if not record.id.startswith(wanted.id):
                continue
            if wanted.HasField("state") and wanted.state.state != item.state:
                continue
            if statuses.matches(wanted.label_selector, item.labels):
                found.append(item)
        return cri.ListContainersResponse(containers=found)

    async def ContainerStatus(
        self, request: cri.ContainerStatusRequest
    ) -> cri.ContainerStatusResponse:
        record = self._table.container(request.container_id)
        # CREATED promises that it never ran: a kubelet replaces such a container.
        if record.id in self._starting:
            await self._starting[record.id].wait()
        if not record.started and self._shim.trouble:
            raise CriError("unavailable", self._shim.trouble)
        response = cri.ContainerStatusResponse(status=self._table.status(record))
        process = self._table.process(record.id)
        if request.verbose and process is not None:
            response.info["info"] = f'{{"pid": {0 if process.finished_at else process.pid}}}'
            ports = port_owners.foreign_ports(self._table, self._table.sandbox(record.sandbox_id))
            response.info["foreignPorts"] = json.dumps(ports)
        return response

    async def UpdateContainerResources(
        self, request: cri.UpdateContainerResourcesRequest
    ) -> cri.UpdateContainerResourcesResponse:
        record = self._table.container(request.container_id)
        await self.plugins.notify(nri.UpdateContainer, record, request.linux)
        record = self._table.container(record.id)  # It may have been removed meanwhile.
        self.cgroups.update_container(record, self._table.process(record.id), request.linux)
        shown_limits.update(
            self._table.files.changes(record), limits_of(record.config.linux.resources)
        )
        self._table.on_limits_set(record)
        self._table.files.save_container(record)
        await self.plugins.notify(nri.PostUpdateContainer, record)
        return cri.UpdateContainerResourcesResponse()

    async def ReopenContainerLog(
        self, request: cri.ReopenContainerLogRequest
    ) -> cri.ReopenContainerLogResponse:
        record = self._table.container(request.container_id)
        await _launched(self._shim.reopen_log(record.id))
        return cri.ReopenContainerLogResponse()

    async def ExecSync(self, request: cri.ExecSyncRequest) -> cri.ExecSyncResponse:
        """Run a command in a container, and return its output. Canceling the call ends the
        command.
        """
        record = self._table.container(request.container_id)
        result = await _launched(self._shim.exec(record.id, self._exec_spec(request)))
        if result.timed_out:
            raise CriError(
                "deadline_exceeded", f"command {request.cmd[0]!r} timed out ({request.timeout} s)"
            )
        return cri.ExecSyncResponse(
            stdout=result.stdout, stderr=result.stderr, exit_code=result.exit_code
        )

    async def Exec(self, request: cri.ExecRequest) -> cri.ExecResponse:
        """Return a streaming URL. The command starts when a client connects."""
        record, spec = self._table.container(request.container_id), self._exec_spec(request)

        async def execute(stdin: int, stdout: int, stderr: int) -> int:
            try:
                return await self._shim.exec_on(record.id, spec, stdin, stdout, stderr)
            except (ShimError, ShimGone) as error:
                raise CommandError(str(error)) from None

        process = self._table.process(record.id)
        pid = process.pid if process is not None and process.has_namespace else 0
        wanted = Wanted(request.stdin, request.stdout, request.stderr, request.tty, pid)
        return cri.ExecResponse(url=self._streaming.command_url("exec", wanted, execute))

    async def Attach(self, request: cri.AttachRequest) -> cri.AttachResponse:
        """Return a streaming URL for attaching. The container notices clients only by their
        input.
        """
        record = self._table.container(request.container_id)
        if self._table.state(record) != cri.CONTAINER_RUNNING:
            raise CriError("failed_precondition", f"container {record.id} is not running")

        async def attach(stdin: int, stdout: int, stderr: int) -> int:
            try:
                await self._shim.attach(record.id, stdin, stdout, stderr, types=request.stdin)
            except (ShimError, ShimGone) as error:
                raise CommandError(str(error)) from None
            return 0

        async def resize(width: int, height: int) -> None:
            try:
                await self._shim.resize(record.id, width, height)
            except (ShimError, ShimGone) as error:
                log.debug("cannot resize a terminal: %s", error)

        wanted = Wanted(request.stdin, request.stdout, request.stderr, request.tty)
        url = self._streaming.command_url("attach", wanted, attach, resize)
        return cri.AttachResponse(url=url)

    def _exec_spec(self, request: cri.ExecSyncRequest | cri.ExecRequest) -> ExecSpec:
        record = self._table.container(request.container_id)
        if self._table.state(record) != cri.CONTAINER_RUNNING:
            raise CriError("failed_precondition", f"container {record.id} is not running")
        if not request.cmd:
            raise CriError("invalid_argument", "no command to execute")
        sandbox = self._table.sandbox(record.sandbox_id)
        folder = self._table.files.folder(sandbox.id)
        spec = container_process.exec_spec(record, sandbox, folder, self._environment, request)
        process = self._table.process(record.id)
        return postgres_passwords.with_password(spec, record, process.pid if process else 0)

    async def stop(self, record: ContainerRecord, grace: float) -> None:
        """Stop a container and wait until it has ended. One that is not running is not an error."""
        if record.id in self._starting:
            await self._starting[record.id].wait()
        if not record.started or self._table.state(record) == cri.CONTAINER_EXITED:
            return
        if container_notes.MAY_COMPLETE in record.config.annotations:
            record.config.annotations[container_notes.STOPPED] = "true"
            with contextlib.suppress(OSError):  # It must stop, even if the disk is full.
                self._table.files.save_container(record)
        number = container_process.stop_signal(
            record.config, record.image.stop_signal if record.image else ""
        )
        if number == signal.SIGTERM and self._images.ignores_sigterm(record):
            number = signal.SIGCONT  # It has no effect, so SIGKILL follows after the grace period.
        try:
            self._table.set_process(await self._shim.stop_process(record.id, number, grace))
        except ShimError as error:
            if error.code != "not_found":
                raise CriError(_CODES[error.code], str(error)) from None
        except ShimGone as error:
            raise CriError("unavailable", str(error)) from None

    async def remove(self, record: ContainerRecord) -> None:
        await self.stop(record, grace=0)
        await self.plugins.notify(nri.RemoveContainer, record)
        if record.started:
            await _launched(self._shim.forget(record.id))
        self.cgroups.of_container(record).remove()  # Left if the shim never got to start it.
        changes = self._table.files.delete_container(record)
        self._remover.submit(remove_tree, changes)
        self._table.drop_container(record)

    def _require_of_shim(self, feature: str, refusal: str) -> None:
        if self._shim.trouble:
            raise CriError("unavailable", self._shim.trouble)
        if feature not in self._shim.capabilities:
            raise CriError("failed_precondition", refusal)

    def _check(self, config: cri.ContainerConfig, sandbox_id: str) -> None:
        if not self._table.sandbox(sandbox_id).ready:
            raise CriError("failed_precondition", f"pod sandbox {sandbox_id} is stopped")
        if not config.metadata.name:
            raise CriError("invalid_argument", "a container needs metadata with a name")
        if not images.is_valid(config.image.image):
            raise CriError(
                "invalid_argument",
                f'InvalidImageName: "{config.image.image}" is not a valid image name',
            )
        for record in self._table.containers(sandbox_id):
            if record.config.metadata == config.metadata:
                raise CriError(
                    "already_exists",
                    f"container {config.metadata.name} attempt {config.metadata.attempt} exists "
                    f"as {record.id}",
                )


async def _launched[T](call: Awaitable[T]) -> T:
    try:
        return await call
    except ShimError as error:
        raise CriError(_CODES[error.code], str(error)) from None
    except ShimGone as error:
        raise CriError("unavailable", str(error)) from None
