"""The real API server on in-memory storage, without sockets or threads.

    async with MemoryApiServer(clock, ids) as server:
        client = Client(server, user_agent="test")
        server.break_watches()

It runs on any event loop, also on virtual time.
"""

import asyncio
from random import Random
from typing import Self

import orjson
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from prometheus_client import CollectorRegistry

from podling import __version__
from podling.aiokit.clock import WallClock
from podling.aiokit.ids import IdSource
from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.api_core_config import (
    ApiCoreConfig,
    ApiCoreDependencies,
)
from podling.controlplane.apiserver.authentication.config import AuthenticationConfig
from podling.controlplane.apiserver.authentication.service_accounts import ServiceAccountConfig
from podling.controlplane.apiserver.frontends.inprocess_transport import InProcessTransport
from podling.controlplane.apiserver.heavy_work import WAITS, HeavyWork
from podling.controlplane.apiserver.rest.handlers.node_client import KubeletClient
from podling.controlplane.apiserver.storage.interface import Storage
from podling.controlplane.apiserver.users import AUTHENTICATED, MASTERS, User
from podling.kube.client.transport import Transport
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.simulate.api_link import ApiLink
from podling.simulate.memory_storage import MemoryStorage

ADMIN = User("kubernetes-admin", (MASTERS, AUTHENTICATED))

KEY = ec.generate_private_key(ec.SECP256R1())
TOKEN_KEY = KEY.private_bytes(
    serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
)
"""Signs the tokens of service accounts."""

STANDALONE = ApiCoreConfig(
    podling_version=__version__,
    service_range="127.0.0.0/8",
    authentication=AuthenticationConfig(ServiceAccountConfig(TOKEN_KEY)),
    disabled_plugins=frozenset({"ServiceAccount", "Priority"}),
)
"""For a server without controllers: a pod needs neither a ServiceAccount nor a PriorityClass."""


class MemoryApiServer(ApiLink):
    """An API server, and an administrator's `Transport` to it for any number of clients."""

    def __init__(
        self,
        clock: WallClock,
        ids: IdSource,
        config: ApiCoreConfig = STANDALONE,
        *,
        storage: Storage | None = None,
        rng: Random | None = None,
    ) -> None:
        """`storage`: one that other servers share. Kubelets cannot be reached."""
        self._ids = ids
        self._storage = storage or MemoryStorage()
        dependencies = ApiCoreDependencies(
            clock,
            ids,
            rng or Random(0),
            CollectorRegistry(),
            KubeletClient(None),
            report_death,
            heavy=HeavyWork(light=WAITS - 1),
        )
        self.core = ApiCore(config, self._storage, dependencies)
        self._transports: list[Transport] = []
        super().__init__(self.transport(ADMIN))

    async def start(self) -> None:
        """Returns when the objects that a new cluster begins with exist."""
        await self.core.start()
        await self.core.ready()

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        await self.stop()

    async def stop(self) -> None:
        for transport in self._transports:
            await transport.close()
        await self.core.stop()

    def transport(self, user: User) -> Transport:
        """A connection without faults, authenticated as `user`."""
        self._transports.append(InProcessTransport(self.core.handler.handle, user))
        return self._transports[-1]

    def compact(self) -> None:
        """Forget the history: a watch can no longer begin before the present revision."""
        for resource in self.core.catalogue:
            if resource.is_stored:
                self.core.cache.of(resource).forgotten = self.core.cache.revision

    async def store(self, kind: Kind, obj: Object) -> None:
        """Create `obj` without defaults or validation, as another version might have stored it."""
        key = self.core.catalogue.of(kind).storage_key(meta.namespace(obj), meta.name(obj))
        metadata = {"uid": self._ids(), **meta.metadata(obj)}
        typed = {"apiVersion": kind.api_version, "kind": kind.kind, **obj, "metadata": metadata}
        await self._storage.put(key, orjson.dumps(typed), expected_revision=0)


def report_death(task: str, error: BaseException) -> None:
    """An `OnDeath` that reports to the loop's exception handler, which fails a simulation."""
    context = {"message": f"task {task} died", "exception": error}
    asyncio.get_running_loop().call_exception_handler(context)
