"""Sends a page the lines of `podling project logs --follow`."""

import contextlib
from collections.abc import AsyncGenerator
from typing import Final

from podling.cluster import project_logs
from podling.cluster.project_logs import Line, Query
from podling.deploy import model
from podling.kube.client.client import Client
from podling.kube.objects.errors import NotFound
from podling.kube.objects.meta import Object
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.views.workloads import log_lines

TAIL_LINES: Final = 1000


async def feed(client: Client, parameters: Parameters) -> AsyncGenerator[object]:
    """Yield the last lines, and then new ones: see `Batch` in the `logs.js` of Workloads."""
    project, release = parameters.get("project", ""), parameters.get("release") or "0"
    if not model.is_name(project) or not release.isdecimal():
        raise ValueError("This link does not name a project and a release.")
    query = Query(
        service=parameters.get("service", ""),
        release=int(release),
        search=parameters.get("search", ""),
        tail=TAIL_LINES,
        follow=True,
    )
    is_first = True
    try:
        async with contextlib.aclosing(project_logs.read(client, project, query)) as batches:
            async for lines in batches:
                shown = [*map(_shown, lines[-TAIL_LINES:])]
                yield {"lines": shown, "dropped": len(lines) - len(shown), "isFirst": is_first}
                is_first = False
    except NotFound:
        raise ValueError("This cluster keeps no logs yet; it needs `podling upgrade`.") from None


def _shown(line: Line) -> Object:
    text = log_lines.shown(line.text.encode(errors="replace"))
    return {"pod": line.pod or line.node, "time": line.time, "text": text, "isNote": line.is_mark}
