"""Tells the user after a rollout whether each PostgreSQL server has a standby."""

import asyncio
import contextlib
from typing import Final

from podling.deploy import own_objects, standbys
from podling.deploy.live import CLAIM
from podling.deploy.releases.release import Release
from podling.deploy.rollouts.project_objects import look
from podling.deploy.rollouts.watch import POLL_SECONDS
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects import database_roles, meta, project_labels
from podling.kube.objects.errors import ApiError

WAIT_SECONDS: Final = 3.0
_STAGES: Final = {
    "building": "its standby is being built on {}",
    "current": "its standby on {} has every commit",
    "behind": "its standby on {} is catching up",
}


async def lines(client: Client, project: str, release: Release) -> list[str]:
    """Return a line for each service whose claim asks for a standby."""
    writers = {
        claim: name
        for name, workload in release.workloads.items()
        for claim in own_objects.written(workload)
    }
    statuses: dict[str, str] = {}
    # A report must not fail a release that serves.
    with contextlib.suppress(TimeoutError, ApiError, TransportError):
        async with asyncio.timeout(WAIT_SECONDS):
            while writers:
                claims = (await look(client, project, [CLAIM])).own(CLAIM)
                statuses = {
                    writers[name]: meta.annotations(claim).get(project_labels.STANDBY_STATUS, "")
                    for name, claim in claims.items()
                    if name in writers and database_roles.is_wanted(claim)
                }
                if all(statuses.values()):
                    break
                await asyncio.sleep(POLL_SECONDS)
    return [_line(*each) for each in sorted(statuses.items())]


def _line(service: str, status: str) -> str:
    if status.startswith("none: "):
        return f"note: {standbys.without_standby(service, status.removeprefix('none: '))}"
    stage, _, node = status.partition(" on ")
    return f"{service}: {_STAGES.get(stage, 'it has no standby yet').format(node)}"
