"""An in-memory API server with the project `shop` and its project user `ci`."""

import contextlib

from podling.aiokit.system.ids import random_uuid
from podling.deploy.users import accounts
from podling.deploy.users.rights import ProjectUser, Terms
from podling.kube.client.client import Client
from podling.tools.simulate.api_server import MemoryApiServer

CI = ProjectUser("shop", "ci")
NAME = "system:serviceaccount:podling-users:shop.ci"
HOUR = 3600


async def signed_in(server, token):
    """Return a client of the user that a token stands for. Raises Unauthorized."""
    user = await server.core.authentication.callers.request(None, f"Bearer {token}")
    return Client(server.transport(user), user_agent="ci")


class Granted:
    def __init__(self):
        self.now = 1_800_000_000.0
        self.server = MemoryApiServer(lambda: self.now, random_uuid)
        self.admin = Client(self.server, user_agent="admin")

    async def grant(self, user=CI, seconds=HOUR, **options):
        self.token, self.expiry = await accounts.grant(self.admin, user, Terms(seconds, **options))
        self.ci = await signed_in(self.server, self.token)
        return self.token


@contextlib.asynccontextmanager
async def granted():
    made = Granted()
    async with made.server:
        await made.grant()
        yield made
