"""Sends a page what `podling project list` and `podling project history` show."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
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
    client = session.client
    while True:
        try:
            found = await overview.projects(client, session.config.namespace)
            shown = [project(each, await overview.releases(client, each.name)) for each in found]
        except TransportError as error:
            raise probing.error_for_page(error) from error
        except ProjectError as error:
            raise ValueError(str(error)) from error
        yield shown
        await asyncio.sleep(INTERVAL)


def project(found: Overview, entries: Sequence[Entry]) -> Object:
    """Return the current release, and the newest one if that has not taken its place."""
    newest = entries[-1]
    return {
        "name": found.name,
        "state": found.state,
        "release": _release(found.release),
        "attempt": _release(newest) if newest.number > found.release.number else None,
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
