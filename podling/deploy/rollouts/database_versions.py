"""Refuses a major version of PostgreSQL that cannot open a server's data."""

import re
from collections.abc import Callable

from podling.deploy.live import Live
from podling.deploy.model import ProjectError
from podling.deploy.one_off import queries
from podling.deploy.releases.history import History
from podling.deploy.releases.release import Release
from podling.deploy.rollouts import databases, impersonation, upgrade_recipe
from podling.deploy.target import Target
from podling.kube.client.client import Client
from podling.kube.objects.meta import Object


class DatabaseVersions:
    def __init__(
        self, client: Client, target: Target, timeout: float, say: Callable[[str], None]
    ) -> None:
        self._client = client
        self._target = target
        self._timeout = timeout
        self._say = say

    async def check(self, history: History, live: Live, release: Release) -> None:
        """Raise ProjectError if a running server would get another major version.

        A version that cannot be found out is tried, and the rollout goes back if that fails.
        """
        for server, pod in databases.new_images(history, live, release):
            old = await self._of_data(pod)
            if old and (new := await self._of_image(server, release)) and new != old:
                command = self._target.command
                for line in upgrade_recipe.lines(live, release, server, new, command):
                    self._say(line)
                raise ProjectError(
                    f"{server.image} is PostgreSQL {new}, and cannot open the data of PostgreSQL "
                    f"{old} in the volume {server.claim}; nothing was changed. The steps above "
                    "copy the data to a new volume"
                )

    async def _of_data(self, pod: Object) -> str:
        if stated := databases.version_in_name(pod["spec"]["containers"][0]["image"]):
            return stated
        output = await queries.in_pod(self._client, pod, ["sh", "-c", 'cat "$PGDATA/PG_VERSION"'])
        return found[0] if (found := re.match(r"[\d.]+$", output)) else ""

    async def _of_image(self, server: databases.Server, release: Release) -> str:
        if stated := databases.version_in_name(server.image):
            return stated
        self._say(f"{server.name}: asking its new image for its version")
        client = impersonation.client_for(release.writer, self._client, self._target.username())
        output = await queries.in_new_pod(
            client, server.workload, ["postgres", "--version"], self._timeout
        )
        return found[1] if (found := re.search(r"\(PostgreSQL\) (9\.\d|\d+)", output)) else ""
