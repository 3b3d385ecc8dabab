"""The machine agent's HTTPS server and its authorization rules. `messages` lists the requests."""

import asyncio
import ssl
from collections.abc import Mapping
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Protocol

import msgspec
from aiohttp import web
from aiohttp.typedefs import Handler

from podling.aiokit.system import os_errors
from podling.aiokit.tls.tls_contexts import common_name
from podling.aiokit.web.web_server import WebServer
from podling.cluster.identity.credentials import ADMINISTRATOR, MACHINE_UID, MACHINES, MASTERS
from podling.cluster.layout import Layout
from podling.cluster.machines.machine_messages import ImageQuery, ImageState, JoinRequest
from podling.cluster.machines.roster import Machine, MachineError, TryAgain
from podling.cluster.network.addresses import AGENT_PORT
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import AGENT
from podling.controlplane.controllers.storage.volume_folders import VolumeFolders
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError
from podling.launcher import dead_nodes
from podling.operate.agent import final_sync
from podling.operate.agent.registrar import Registrar
from podling.operate.agent.reporter import Reporter
from podling.operate.databases.keepers import Keepers
from podling.operate.encryption.key_file import KeyFile
from podling.operate.leases.grants import Grantor
from podling.operate.volumes import backup_stream
from podling.operate.volumes.agent import capture_stream
from podling.operate.volumes.agent.disk_routes import DEADLINE, DiskRoutes

BODY_MAX = 64 * 1024
IDLE_SECONDS = 30.0
"""Timeout in seconds for a request and its response, so anonymous callers cannot hold
connections.
"""


class SharedImages(Protocol):
    """What answers the requests about images; see `podling.operate.images.keeper`."""

    async def states(self, query: ImageQuery) -> dict[str, ImageState]: ...

    async def withdraw(self, names: Mapping[str, str]) -> None: ...

    async def blob(self, manifest: str, digest: str) -> Path: ...


class AgentServer:
    """The component that serves the machine agent's HTTPS API."""

    name = "agent-server"

    def __init__(
        self,
        layout: Layout,
        address: str,
        reporter: Reporter,
        registrar: Registrar | None,
        images: SharedImages | None = None,
        grantor: Grantor | None = None,
        databases: Keepers | None = None,
    ) -> None:
        """`registrar` is None on a machine without a replica."""
        self._layout = layout
        self._address = address
        self._reporter = reporter
        self._own_registrar = registrar
        self._own_images = images
        self._grantor = grantor
        self._keepers = databases
        self._volumes = VolumeFolders(layout.volumes)
        self._disks = DiskRoutes(layout, self._authorize, self._authorize_administrator)
        application = web.Application(middlewares=[_errors], client_max_size=BODY_MAX)
        application.add_routes(
            [
                web.get("/v1/hello", self._hello),
                web.post("/v1/echo", self._echo),
                web.post("/v1/{step:preflight|join}", self._join),
                web.get("/v1/report", self._report),
                web.get("/v1/node/dead", self._node_is_dead),
                web.post("/v1/certificates", self._renew),
                web.post("/v1/rest", self._final_sync),
                web.post("/v1/dial", self._dial),
                web.delete("/v1/machines/{name}", self._remove),
                web.put("/v1/volumes", self._volume),
                web.delete("/v1/volumes", self._volume),
                web.post("/v1/captures", self._capture),
                web.post("/v1/base-backups", partial(self._capture, is_base_backup=True)),
                web.post("/v1/restores", self._restore),
                web.put("/v1/restores/{uid}/{digest}", self._restore),
                web.delete("/v1/restores/{uid}", self._restore),
                web.get("/v1/encryption", self._encryption),
                web.put("/v1/encryption", self._encryption),
                web.post("/v1/images", self._image_states),
                web.delete("/v1/images", self._withdraw),
                web.get("/v1/images/{manifest}/{blob}", self._blob),
                web.post("/v1/leases/{term}", self._grant),
                web.route("*", "/v1/databases", self._databases),
                *self._disks.routes(),
            ]
        )
        runner = web.AppRunner(
            application,
            access_log=None,
            shutdown_timeout=1.0,
            keepalive_timeout=IDLE_SECONDS,
            auto_decompress=False,
        )
        self._server = WebServer(runner)

    async def start(self) -> None:
        layout = self._layout
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=layout.certificate("ca"))
        tls.load_cert_chain(layout.certificate(AGENT), layout.key(AGENT))
        tls.verify_mode = ssl.CERT_OPTIONAL
        await self._disks.start()
        await self._server.start(self._address, AGENT_PORT, tls)

    async def stop(self) -> None:
        self._disks.stop_following()
        await self._server.stop()
        await self._disks.stop()

    @property
    def _registrar(self) -> Registrar:
        if self._own_registrar is None:
            raise MachineError(f"{self._address} is only a node: name a machine with a replica")
        return self._own_registrar

    @property
    def _images(self) -> SharedImages:
        if self._own_images is None:
            raise MachineError(f"{self._address} shares no images")
        return self._own_images

    async def _hello(self, request: web.Request) -> web.Response:
        if groups := _groups(request):
            self._server.anonymous.authenticated(request)
        return _json(self._reporter.hello(groups))

    async def _echo(self, request: web.Request) -> web.Response:
        return web.Response(body=await request.read())

    async def _join(self, request: web.Request) -> web.Response:
        joining = msgspec.json.decode(await request.read(), type=JoinRequest)
        registrar = self._registrar
        step = registrar.join if request.match_info["step"] == "join" else registrar.preflight
        return _json(await step(joining, request.remote or ""))

    async def _report(self, request: web.Request) -> web.Response:
        self._authorize(request, MACHINES, MASTERS)
        return _json(await self._reporter.report(with_links="links" in request.query))

    async def _node_is_dead(self, request: web.Request) -> web.Response:
        self._authorize(request, MASTERS)
        nodes = cluster_file.load(self._layout.cluster_file).nodes
        dead = [await dead_nodes.is_dead(self._layout, node.name) for node in nodes]
        return _json(all(dead))

    async def _renew(self, request: web.Request) -> web.Response:
        groups = self._authorize(request, MACHINES)
        requests = msgspec.json.decode(await request.read(), type=dict[str, str])
        for machine in (await self._registrar.current()).machines:
            if MACHINE_UID + machine.uid in groups:
                return _json(self._registrar.sign(machine, requests))
        raise MachineError("this machine was removed from the cluster")

    async def _final_sync(self, request: web.Request) -> web.Response:
        groups = self._authorize(request, MACHINES)
        return _json(await final_sync.answer(self._reporter, groups, await request.read()))

    async def _dial(self, request: web.Request) -> web.Response:
        self._authorize(request, MASTERS)
        other = msgspec.json.decode(await request.read(), type=Machine)
        return _json(await self._reporter.closed_ports(other))

    async def _remove(self, request: web.Request) -> web.Response:
        self._authorize(request, MASTERS)
        await self._registrar.remove(request.match_info["name"])
        return _json({})

    async def _volume(self, request: web.Request) -> web.Response:
        self._authorize(request, MASTERS)
        change = self._volumes.make if request.method == "PUT" else self._volumes.remove
        await change(await request.json())
        return _json({})

    async def _capture(self, request: web.Request, is_base_backup: bool = False) -> web.Response:
        self._authorize_administrator(request)
        folders = msgspec.json.decode(limits := await request.read(), type=dict[str, float])
        if request.query.get("format") != str(backup_stream.FORMAT):
            return web.Response(body=capture_stream.refusal(folders))
        # The body is sent after this returns, so IDLE_SECONDS does not limit it.
        stream = capture_stream.read(self._layout, limits, is_base_backup=is_base_backup)
        return web.Response(body=stream)

    async def _restore(self, request: web.Request) -> web.Response:
        from podling.operate.project_backups import agent_routes

        self._authorize_administrator(request)
        return await agent_routes.handle(self._layout, request)

    async def _encryption(self, request: web.Request) -> web.Response:
        self._authorize_administrator(request)
        file = KeyFile(self._layout)
        if request.method == "PUT":
            change = msgspec.json.decode(await request.read(), type=dict[str, str])
            file.replace(change.get("expected", ""), change.get("text", ""))
        return _json(file.read())

    async def _image_states(self, request: web.Request) -> web.Response:
        self._authorize(request, MASTERS)
        query = msgspec.json.decode(await request.read(), type=ImageQuery)
        return _json(await self._images.states(query))

    async def _withdraw(self, request: web.Request) -> web.Response:
        self._authorize_administrator(request)
        await self._images.withdraw(msgspec.json.decode(await request.read(), type=dict[str, str]))
        return _json({})

    async def _blob(self, request: web.Request) -> web.StreamResponse:
        self._authorize(request, MACHINES)
        # The file is sent in chunks after this returns, so IDLE_SECONDS does not limit it.
        wanted = request.match_info
        return web.FileResponse(await self._images.blob(wanted["manifest"], wanted["blob"]))

    async def _grant(self, request: web.Request) -> web.Response:
        self._authorize(request, MACHINES)
        return _json(self._grantor is not None and self._grantor.grant(request.match_info["term"]))

    async def _databases(self, request: web.Request) -> web.Response:
        self._authorize_administrator(request)
        if self._keepers is None:
            raise MachineError(f"{self._address} takes no standbys")
        if request.method == "POST":
            return _json(await self._keepers.answer(await request.read()))
        return _json(self._keepers.leave() if request.method == "DELETE" else self._keepers.offer())

    def _authorize_administrator(self, request: web.Request) -> None:
        self._authorize(request, MASTERS)
        # The API server's certificate for kubelets is in that group too, and `nodes/proxy` uses it.
        if common_name(request.get_extra_info("peercert")) != ADMINISTRATOR.common_name:
            raise PermissionError("this requires the administrator's certificate")

    def _authorize(self, request: web.Request, *allowed: str) -> set[str]:
        """Return the caller's groups. Raises PermissionError unless one of them is `allowed`."""
        groups = _groups(request)
        if self._reporter.is_revoked(groups):
            raise PermissionError("this machine is not in the cluster's roster")
        if groups.isdisjoint(allowed):
            raise PermissionError(f"this requires a certificate of {' or '.join(allowed)}")
        self._server.anonymous.authenticated(request)
        return groups


def _groups(request: web.Request) -> set[str]:
    subject = (request.get_extra_info("peercert") or {}).get("subject", ())
    return {value for part in subject for key, value in part if key == "organizationName"}


@web.middleware
async def _errors(request: web.Request, handler: Handler) -> web.StreamResponse:
    try:
        async with asyncio.timeout(IDLE_SECONDS) as request[DEADLINE]:
            return await handler(request)
    except TryAgain as error:
        status, message = HTTPStatus.SERVICE_UNAVAILABLE, str(error)
    except (ApiError, TransportError, TimeoutError) as error:
        status, message = HTTPStatus.SERVICE_UNAVAILABLE, f"the API server ({error})"
    except PermissionError as error:
        status, message = HTTPStatus.FORBIDDEN, str(error)
    except (MachineError, OSError, ValueError, msgspec.DecodeError) as error:
        status, message = HTTPStatus.BAD_REQUEST, os_errors.describe(error)
    return _json({"message": message}, status)


def _json(answer: object, status: int = HTTPStatus.OK) -> web.Response:
    return web.json_response(body=msgspec.json.encode(answer), status=status)
