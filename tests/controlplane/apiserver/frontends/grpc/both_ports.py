"""An API server that serves gRPC on its own port and on the REST port, as a replica does."""

import contextlib
import socket
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path

import grpc

from podling.controlplane.apiserver.authentication import token_file
from podling.controlplane.apiserver.frontends.grpc.server import GrpcServer, GrpcServerConfig
from podling.controlplane.apiserver.frontends.http2_relay import Http2Relay
from podling.controlplane.apiserver.frontends.http_server import (
    HttpServer,
    HttpServerConfig,
    TlsFiles,
)
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from tests.controlplane.apiserver.api import ADMIN, CONFIG, Api, running_api
from tests.controlplane.apiserver.frontends.grpc.clients import Client, report
from tests.controlplane.apiserver.server import HOST, Certificates

LARGE_TOKEN = "x" * 30_000
TOKENS = {"admin": ADMIN, LARGE_TOKEN: ADMIN, "bob": User("bob", (AUTHENTICATED,))}


@dataclass
class BothPorts:
    api: Api
    http: HttpServer
    grpc: GrpcServer
    relay: Http2Relay
    certificates: Certificates
    shared_port: int

    @contextlib.asynccontextmanager
    async def client(self, token="", certificate="", port=0, options=()):
        """Yield a client with a connection of its own, by default to the REST port."""
        names = ["ca.crt", *([f"{certificate}.key", f"{certificate}.crt"] if certificate else [])]
        files = (self.certificates.path(name).read_bytes() for name in names)
        credentials = grpc.ssl_channel_credentials(*files)
        if token:
            bearer = grpc.access_token_call_credentials(token)
            credentials = grpc.composite_channel_credentials(credentials, bearer)
        target = f"{HOST}:{port or self.http.port}"
        options = [("grpc.use_local_subchannel_pool", 1), *options]
        async with grpc.aio.secure_channel(target, credentials, options) as channel:
            yield Client(channel)


@contextlib.asynccontextmanager
async def both_ports(core=CONFIG, *, lean=True, http=None, **authentication):
    """`http` has fields of HttpServerConfig, and the other keywords are of AuthenticationConfig."""
    tokens = {token_file.digest(token): user for token, user in TOKENS.items()}
    core = replace(
        core, authentication=replace(core.authentication, static_tokens=tokens, **authentication)
    )
    async with running_api(config=core, lean=lean) as api, contextlib.AsyncExitStack() as stack:
        # A socket's path must be short.
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp")))
        certificates = Certificates(folder)
        tls = TlsFiles(*(str(folder / name) for name in ("server.crt", "server.key", "ca.crt")))
        relay = Http2Relay(folder / "grpc.sock")
        shared = socket.create_server((HOST, 0))
        shared_port = shared.getsockname()[1]
        rest = HttpServer(
            HttpServerConfig(tls, HOST, listener_fd=shared.detach(), **(http or {})),
            api.core.handler.handle,
            api.core.authentication.callers.request,
            relay=relay,
        )
        programs = GrpcServer(GrpcServerConfig(f"{HOST}:0", tls, "1"), api.core, report, relay)
        for component in rest, programs:
            await component.start()
            stack.push_async_callback(component.stop)
        yield BothPorts(api, rest, programs, relay, certificates, shared_port)
