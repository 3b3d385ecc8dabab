"""Reads the history that the store still has, and writes it as the file of a timeline."""

import asyncio
import contextlib
import tempfile
from pathlib import Path
from typing import IO, Final

import orjson

from podling.aiokit.files import output_files
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.kube.client.client import Client
from podling.kube.client.kubeconfig import Kubeconfig
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.tools.ui import session
from podling.tools.ui.views.timeline import document
from podling.tools.ui.views.timeline.following import Follower, Shown, error_message

MEMORY_MAX: Final = 80 << 20
"""The bytes of downloaded records beyond which they wait in a temporary file."""


class _Download(Follower):
    """Saves the records without processing them, which would make the connection time out."""

    def __init__(self, opened: session.Session, after: int, file: IO[bytes]) -> None:
        super().__init__(opened, after)
        self._file = file

    def take(self, record: Object) -> None:
        self._file.write(orjson.dumps(record, option=orjson.OPT_APPEND_NEWLINE))
        if record["type"] in ("start", "progress"):
            super().take(record)


async def write(
    config: Kubeconfig,
    layout: Layout | None,
    path: Path,
    *,
    title: str,
    after: int = 0,
    shown: Shown = dict,
    drills: Object | None = None,
) -> tuple[int, str]:
    """Export the writes after a revision, and return their number and what was left out.

    The list `drills["drills"]` is drawn above the writes: see `Drill` in `drills.js`.
    Raises LauncherError or OSError.
    """
    try:
        data = await document.content(await _read(config, layout, after, shown), title)
        if drills is not None:
            data["drills"] = drills["drills"]
            data["state"]["busy"] = []  # Repeated changes are normal in a drill.
        with output_files.writing(path) as file:
            file.write(document.page(data))
    except LauncherError, OSError:
        raise
    except Exception as error:  # Its text is left out, because it may quote a Secret.
        text = f"cannot export the timeline because of an error in Podling ({type(error).__name__})"
        raise LauncherError(text) from error
    return len(data["rows"]), data["leftOut"]


async def _read(config: Kubeconfig, layout: Layout | None, after: int, shown: Shown) -> Follower:
    with tempfile.SpooledTemporaryFile(MEMORY_MAX) as saved:
        async with session.opened(config, layout) as opened:
            download = _Download(opened, after, saved)
            clients = list(opened.replicas.values())
            await _read_writes(download, clients)
            await asyncio.gather(*(_read_writers(download, client) for client in clients))
        follower = Follower(opened, after, shown=shown)
        saved.seek(0)
        for line in saved:
            follower.take(orjson.loads(line))
    return follower


async def _read_writes(follower: Follower, clients: list[Client]) -> None:
    problem = "The stream of writes ended early."
    for client in clients:
        # On a busy machine, a long read can be taken for a dead connection. The next continues it.
        reached = -1
        while follower.revision > reached:
            reached = follower.revision
            try:
                await follower.read_writes(client, follow=False)
            except ApiError as error:
                problem = error_message(error)
            except TransportError as error:
                problem = f"The writes could not be read ({error}). See: podling status"
            if follower.is_current:
                return
    raise LauncherError(f"cannot export the timeline. {problem}")


async def _read_writers(follower: Follower, client: Client) -> None:
    """Read who made each write. Replicas record that only while a client, such as a page, asks."""
    with contextlib.suppress(ApiError, TransportError):
        await follower.read_writers(client, follow=False)
