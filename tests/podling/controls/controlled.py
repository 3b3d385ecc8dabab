"""Two API servers on one store, with the controls for tests, as the replicas of a cluster have."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from copy import copy
from random import Random

from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.controlplane.apiserver.users import AUTHENTICATED, MASTERS, User
from podling.controls.surroundings import Surroundings
from podling.controls.table import ControlTable
from tests.controlplane.apiserver.api import Api, Ids, never, running_api

CONTROLS = "/podling/v1/"
MAPS = "/api/v1/namespaces/default/configmaps"
OPERATOR = User("operator", (MASTERS, AUTHENTICATED))


def acting_as(api: Api, user: User) -> Api:
    other = copy(api)
    other.user = user
    return other


class Replicas:
    """`admin` and `client` are callers of different servers. Their clock stands at `now`."""

    def __init__(self, stack: AsyncExitStack) -> None:
        self.now = 1000.0
        self.storage = MemoryStorage()
        self.servers: list[Api] = []
        self._stack = stack

    @property
    def admin(self) -> Api:
        return self.servers[0]

    @property
    def client(self) -> Api:
        return acting_as(self.servers[-1], OPERATOR)

    async def start(self, **surroundings) -> Api:
        """Start one more server."""
        number = len(self.servers)
        api = await self._stack.enter_async_context(
            running_api(self.storage, ids=Ids(f"u{number}"))
        )

        async def ask_others(path):
            others = [(n, each) for n, each in enumerate(self.servers) if n != number]
            return {f"replica-{n}": (await each.get(CONTROLS + path)).json for n, each in others}

        given = {"clock": lambda: self.now, "rng": Random(number), "ask_others": ask_others}
        controls = ControlTable(api.core, Surroundings(on_death=never, **given | surroundings))
        self._stack.push_async_callback(controls.stop)
        self.servers.append(api)
        return api

    async def rule(self, action: str, **fields) -> str:
        """Set a rule for the user `operator`, and return its path."""
        body = {"action": action, "user": OPERATOR.name, **fields}
        return f"{CONTROLS}faults/{(await self.admin.create(CONTROLS + 'faults', body))['id']}"

    async def fired(self, rule: str) -> int:
        return (await self.admin.get(rule)).json["fired"]


@asynccontextmanager
async def running_replicas(count: int = 2, **surroundings) -> AsyncIterator[Replicas]:
    async with AsyncExitStack() as stack:
        replicas = Replicas(stack)
        for _ in range(count):
            await replicas.start(**surroundings)
        yield replicas
