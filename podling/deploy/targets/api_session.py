"""Connects a project's commands to the API. It is all that the commands which only read import."""

import asyncio
import contextlib
import signal
from collections.abc import AsyncIterator, Awaitable, Callable

from podling.cluster.errors import LauncherError
from podling.deploy import own_objects
from podling.deploy.targets.connection import Connection
from podling.kube.client import kubeconfig
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError


class ApiSession:
    def __init__(self, connection: Connection, project: str) -> None:
        """`project` is the project's name, or "" for a command such as `podling project list`."""
        self._connection = connection
        self._project = project
        self._answered_last = ""

    @property
    def description(self) -> str:
        return self._connection.description

    def command(self, group: str, verb: str, *words: str) -> str:
        return self._connection.command(group, verb, *words)

    @property
    def namespace(self) -> str:
        return self._connection.config.namespace

    def connected[T](self, work: Callable[[Client], Awaitable[T]]) -> T:
        return run(self.connect(), work)

    @contextlib.asynccontextmanager
    async def connect(self) -> AsyncIterator[Client]:
        config = self._connection.config
        servers = sorted((config.server, *config.other_servers), key=self._answered_last.__ne__)
        try:
            transport = kubeconfig.transport(config, servers)
        except kubeconfig.KubeconfigError as error:
            raise LauncherError(str(error)) from None
        try:
            client = Client(transport, user_agent=own_objects.MANAGER)
            await self._connection.check(client)
            yield client
        except (ApiError, TransportError) as error:
            raise LauncherError(self._connection.explain(error, self._project)) from None
        finally:
            self._answered_last = transport.endpoint
            await transport.close()


def run[T](
    connected: contextlib.AbstractAsyncContextManager[Client],
    work: Callable[[Client], Awaitable[T]],
) -> T:
    """Run `work` with a client for the cluster. SIGTERM and SIGHUP cancel it, as Ctrl-C does."""

    async def cancellable() -> T:
        task = asyncio.current_task()
        for number in (signal.SIGTERM, signal.SIGHUP):
            if task and signal.getsignal(number) != signal.SIG_IGN:  # That is `nohup`.
                task.get_loop().add_signal_handler(number, task.cancel)
        async with connected as client:
            return await work(client)

    return asyncio.run(cancellable())
