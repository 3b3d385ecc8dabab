"""Forwards a port of this machine to a project's service, through the API server."""

import asyncio
import contextlib
import socket
from collections.abc import Callable
from typing import Final

import aiohttp

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.system import os_errors
from podling.deploy import addresses, checks, own_objects
from podling.deploy.model import ProjectError
from podling.deploy.rollouts.project_objects import look
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.http_transport import HttpTransport
from podling.kube.client.port_forwarding import PROTOCOL, relay
from podling.kube.client.transport import TransportError
from podling.kube.objects import meta, pod_state, postgres_containers
from podling.kube.objects.errors import ApiError, BadRequest
from podling.kube.objects.meta import Object
from podling.traffic.relay.tcp import reset_on_close

ADDRESS: Final = "127.0.0.1"
OPEN_SECONDS: Final = 15.0
FIRST_FREE_PORT: Final = 1024
_WORKLOADS: Final = kinds.DEPLOYMENT, kinds.JOB, kinds.CRON_JOB


class PortForward:
    """Each connection goes to a pod that is ready then, so the port outlasts deploys and failovers.

    Methods raise ProjectError, ApiError and TransportError.
    """

    def __init__(self, client: Client, project: str, say: Callable[[str], None]) -> None:
        self._client = client
        self._project = project
        self._say = say
        self.service = ""
        self.port = 0

    async def choose(self, service: str, port: int) -> None:
        """Choose the service and its port, by default its main one, and check the user's rights."""
        deployment = (await look(self._client, self._project, _WORKLOADS)).service(service)
        self.service, self.port = meta.name(deployment), port or _main_port(deployment)
        if not self.port:
            raise ProjectError(f"{self.service} has no known port; name one after the service")
        # Only the refusal of a plain request has a reason. A permitted one lacks the handshake.
        with contextlib.suppress(BadRequest):
            await self._client.raw("GET", await self._path(), query={"ports": str(self.port)})

    def listen(self, port: int | None) -> socket.socket:
        """Listen on `port`, or by default on the service's number if that is free."""
        if port is None and self.port >= FIRST_FREE_PORT:
            with contextlib.suppress(OSError):
                return socket.create_server((ADDRESS, self.port))
        try:
            return socket.create_server((ADDRESS, port or 0))
        except OSError as error:
            raise ProjectError(f"cannot listen on port {port}: {error.strerror}") from None

    async def serve(self, listener: socket.socket) -> None:
        """Forward connections until this is cancelled."""
        async with TaskSet("port-forward") as tasks:

            def accepted(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
                tasks.spawn(self._forward(reader, writer), name="connection")

            with contextlib.closing(await asyncio.start_server(accepted, sock=listener)):
                await asyncio.Event().wait()

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        transport = self._client.transport
        assert isinstance(transport, HttpTransport)
        try:
            target = f"{await self._path()}?ports={self.port}"
            async with transport.web_socket(target, PROTOCOL, timeout=OPEN_SECONDS) as pod:
                await relay(pod, reader, writer)
            writer.close()
        except (ProjectError, ApiError, TransportError, OSError, aiohttp.ClientError) as error:
            if not writer.is_closing():
                self._say(f"a connection has failed: {os_errors.describe(error)}")
        finally:
            if not writer.is_closing():  # A cut stream must not look like a whole one.
                reset_on_close(writer.get_extra_info("socket"))
                writer.transport.abort()

    async def _path(self) -> str:
        """Return the path of a ready pod's `portforward`."""
        selector = f"{own_objects.NAME}={self.service},{own_objects.INSTANCE}={self._project}"
        pods = (await self._client.list(kinds.POD, self._project, label_selector=selector)).items
        for pod in filter(pod_state.is_ready, filter(pod_state.is_active, pods)):
            return kinds.POD.path(self._project, meta.name(pod), "portforward")
        raise ProjectError(f"{self.service} has no pod that is ready")


def _main_port(deployment: Object) -> int:
    container = own_objects.container(deployment)
    listed = (it["containerPort"] for it in container.get("ports", ()) if it["protocol"] == "TCP")
    usual = addresses.POSTGRES_PORT if postgres_containers.IMAGE.search(container["image"]) else 0
    return checks.named_port(deployment) or next(listed, 0) or usual
