"""Sends a page what `podling project list` and `podling project history` show."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Final

from podling.deploy import overview
from podling.deploy.model import ProjectError
from podling.deploy.overview import Overview
from podling.deploy.releases.release import Entry
from podling.kube.client.transport import TransportError
from podling.kube.objects.meta import Object
from podling.tools.ui import probing
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.session import Session

INTERVAL: Final = 3.0


async def feed(session: Session, _: Parameters) -> AsyncGenerator[object]:
    """Yield all projects every few seconds: see `Project` in `releases.js`."""
    client, own = session.client, session.config.namespace
    while True:
        try:
            found = await overview.projects(client, own, await session.time.measure())
        except TransportError as error:
            raise probing.error_for_page(error) from error
        except ProjectError as error:
            raise ValueError(str(error)) from error
        yield [*map(project, found)]
        await asyncio.sleep(INTERVAL)


def project(found: Overview) -> Object:
    standing = found.standing
    return {
        "name": found.name,
        "state": found.state,
        "tone": standing.tone,
        "release": found.release.number,
        "differences": standing.differences,
        "services": [each.name for each in standing.services],
        "history": [*map(_release, reversed(standing.history))],
    }


def _release(entry: Entry) -> Object:
    summary = entry.summary
    return {
        "number": entry.number,
        "outcome": entry.outcome,
        "reason": entry.reason,
        "action": summary.action,
        "time": summary.time,
        "author": summary.author,
        "commit": summary.commit,
        "isModified": summary.is_modified,
    }
