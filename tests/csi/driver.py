"""Serves the tests' CSI driver on a node, and registers it with the kubelet.

Use it in a test's event loop, with `async with Driver(...)`, or in a pod:

    python -m tests.csi.driver NAME KUBELET_ROOT DATA_DIRECTORY NODE_ID [OPTIONS_AS_JSON]
"""

import asyncio
import contextlib
import functools
import json
import os
import signal
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import grpc
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from podling.node.csipb import csi_pb2, registration_pb2
from tests.csi import controller_pb2
from tests.csi.controller_service import ControllerService
from tests.csi.node_service import STAGE, NodeService
from tests.csi.storage import Refusal, Storage, Violation


@dataclass(frozen=True)
class Options:
    node_id: str = "csi-node"
    capabilities: Sequence[str] = (STAGE, "GET_VOLUME_STATS", "EXPAND_VOLUME")
    topology: dict[str, str] = field(default_factory=dict)
    max_volumes: int = 0
    attach: bool = False
    """Whether a volume must be attached before a node uses it."""
    mounts: bool = False
    """Whether volumes are published by bind mounts, which need root, or by symlinks."""
    provisioned: bool = False
    """Whether a volume must be created before it is used."""
    plugin_type: str = "CSIPlugin"
    versions: Sequence[str] = ("1.0.0",)


@dataclass
class Call:
    method: str
    volume_id: str
    request: Message
    code: str | None = None
    """The name of the status code, or None while the call is under way."""


class Driver:
    """One node's instance of the driver. It can be started again after it has stopped."""

    def __init__(self, name, kubelet_root, data_directory, **options):
        self.name = name
        self.options = Options(**options)
        self.storage = Storage(data_directory, provisioned=self.options.provisioned)
        self.endpoint = Path(kubelet_root) / "plugins" / name / "csi.sock"
        self.registration_socket = Path(kubelet_root) / "plugins_registry" / f"{name}-reg.sock"
        self.calls = []
        self.registrations = []
        """Each RegistrationStatus that the kubelet has sent."""
        self.hang = functools.partial(self.storage.hang, node_id=self.options.node_id)
        self.fail = functools.partial(self.storage.fail, node_id=self.options.node_id)
        self.release = self.storage.release
        self._node = NodeService(self.storage, self.options)
        self._controller = ControllerService(name, self.storage, self.options)
        self._busy = set()
        self._servers = contextlib.AsyncExitStack()

    @property
    def violations(self):
        return self.storage.violations

    @property
    def registered(self):
        return bool(self.registrations) and self.registrations[-1].plugin_registered

    def requests(self, method):
        return [call.request for call in self.calls if call.method == method]

    def succeeded(self, volume_id=""):
        """Return the methods that have changed a volume, or any volume, in order."""
        return [
            call.method
            for call in self.calls
            if call.code == "OK" and _changes(call) and volume_id in ("", call.volume_id)
        ]

    def reboot(self):
        with self.storage.change() as state:
            self._node.reboot(state)

    async def start(self):
        self.registrations.clear()
        services = self._handlers(csi_pb2, self._node)
        await self._serve(
            self.endpoint, services + self._handlers(controller_pb2, self._controller)
        )
        await self._serve(self.registration_socket, self._handlers(registration_pb2, self))

    async def stop(self):
        await self._servers.aclose()

    async def __aenter__(self):
        await self.start()
        return self

    async def __aexit__(self, *exc_info):
        await self.stop()

    def GetInfo(self, state, request):
        return {
            "type": self.options.plugin_type,
            "name": self.name,
            "endpoint": str(self.endpoint),
            "supported_versions": self.options.versions,
        }

    def NotifyRegistrationStatus(self, state, request):
        self.registrations.append(request)

    async def _serve(self, path, handlers):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        # A socket's address has at most 108 bytes, which the directory's own path may exceed.
        directory = os.open(path.parent, os.O_PATH)
        self._servers.callback(os.close, directory)
        server = grpc.aio.server(handlers=handlers)
        server.add_insecure_port(f"unix:/proc/self/fd/{directory}/{path.name}")
        await server.start()
        self._servers.push_async_callback(server.stop, None)
        self._servers.callback(path.unlink, missing_ok=True)

    def _handlers(self, module, implementation):
        return [
            grpc.method_handlers_generic_handler(
                service.full_name,
                {method.name: self._handler(method, implementation) for method in service.methods},
            )
            for service in module.DESCRIPTOR.services_by_name.values()
        ]

    def _handler(self, method, implementation):
        async def handle(request, context):
            call = Call(method.name, getattr(request, "volume_id", ""), request)
            self.calls.append(call)
            code = grpc.StatusCode.CANCELLED
            try:
                fields = await self._run(call, getattr(implementation, method.name))
                code = grpc.StatusCode.OK
                return GetMessageClass(method.output_type)(**fields or {})
            except (Refusal, OSError) as error:
                code, message = getattr(error, "code", grpc.StatusCode.INTERNAL), str(error)
                if isinstance(error, Violation):
                    self.storage.note_violation(f"{call.method} {call.volume_id}: {error}")
            finally:
                call.code = code.name
                if call.volume_id:
                    node_id = self.options.node_id
                    self.storage.note_call(node_id, call.method, call.volume_id, call.code)
            return await context.abort(code, message)

        return grpc.unary_unary_rpc_method_handler(
            handle,
            GetMessageClass(method.input_type).FromString,
            GetMessageClass(method.output_type).SerializeToString,
        )

    async def _run(self, call, work):
        about = (call.method, call.volume_id, self.options.node_id)
        with self._one_at_a_time(call):
            while self.storage.hangs(*about):  # noqa: ASYNC110 - another process may end it
                await asyncio.sleep(0.02)
            self.storage.raise_fault("before", *about)
            with self.storage.change() as state:
                fields = work(state, call.request)
            self.storage.raise_fault("after", *about)
            return fields

    @contextlib.contextmanager
    def _one_at_a_time(self, call):
        # Sidecars do not coordinate with the kubelet, so only its own calls must take turns.
        if not (_changes(call) and call.method.startswith("Node")):
            yield
            return
        if call.volume_id in self._busy:
            raise Violation(grpc.StatusCode.ABORTED, "another call is under way for the volume")
        self._busy.add(call.volume_id)
        try:
            yield
        finally:
            self._busy.remove(call.volume_id)


def _changes(call):
    return bool(call.volume_id) and call.method != "NodeGetVolumeStats"


async def main(name, kubelet_root, data_directory, node_id, options="{}"):
    stopped = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopped.set)
    async with Driver(name, kubelet_root, data_directory, node_id=node_id, **json.loads(options)):
        await stopped.wait()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
