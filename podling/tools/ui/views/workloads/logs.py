"""The feed of the merged logs of a pod, or of all pods below an owner."""

import asyncio
import contextlib
import heapq
from collections import deque
from collections.abc import AsyncGenerator
from dataclasses import dataclass, field
from typing import Final

from podling.aiokit.concurrency.tasks import TaskSet
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import HttpStream, TransportError
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.views.workloads import log_lines
from podling.tools.ui.views.workloads.log_lines import Container, Mark, Sequel
from podling.tools.ui.views.workloads.watching import Watcher, Watchers

STREAMS_MAX: Final = 20
"""Containers followed at once: those of the newest pods."""
TAIL_LINES: Final = 200
"""Lines shown of a run that began before the logs were opened. Later runs are shown whole."""
WAITING_MAX: Final = 1000
"""Lines kept for a page that is slow or hidden. Older ones are dropped."""
BYTES_PER_SECOND: Final = 256 << 10
"""How fast one container's log is read at most."""
FRAME_SECONDS: Final = 0.2
RETRY_SECONDS: Final = 2.0
EARLIER: Final = "Earlier lines are left out. To see them, use kubectl logs."
UNFOLLOWED: Final = "This log is no longer followed."


@dataclass(slots=True)
class _Position:
    """How far one container's log has been read."""

    run: int
    """The run that was last asked for."""
    is_old: bool
    """Whether it ran before the logs were opened, and has not been read yet."""
    is_complete: bool = False
    mark: Mark = field(default_factory=Mark)
    problem: str = ""


class _Merger:
    """Reads the logs of several containers into one queue."""

    def __init__(self, client: Client, tasks: TaskSet, *, previous: bool) -> None:
        self._client = client
        self._tasks = tasks
        self._previous = previous
        self._positions: dict[Container, _Position] = {}
        self._reading: dict[Container, asyncio.Task[None]] = {}
        self._waiting: deque[Object] = deque(maxlen=WAITING_MAX)
        self._count = 0
        self._has_begun = False

    def follow(self, watcher: Watcher, uid: str) -> Object:
        """Start and stop streams to match the pods below `uid`, and say what is followed."""
        pods = list(watcher.tree.pods(uid))
        newest = heapq.nlargest(2 * STREAMS_MAX, pods, key=lambda pod: (pod.created, pod.name))
        objects = (watcher.pods.view(meta.join_key(pod.namespace, pod.name)) for pod in newest)
        runs = [run for o in objects if o for run in log_lines.runs(o, previous=self._previous)]
        wanted = dict(runs[:STREAMS_MAX])
        for container, task in tuple(self._reading.items()):
            if not task.done() and container not in wanted:
                self._add(container, self._positions[container].mark.time, UNFOLLOWED, True)
            if task.done() or container not in wanted:
                self._reading.pop(container).cancel()
        for container in [each for each in self._positions if each.uid not in watcher.tree.items]:
            del self._positions[container]
        for container, run in wanted.items():
            position = self._positions.setdefault(container, _Position(run, not self._has_begun))
            if container not in self._reading and not (
                position.is_complete and position.run == run
            ):
                self._reading[container] = self._tasks.spawn(
                    self._read(container, run, position), name=container.pod
                )
        self._has_begun = watcher.has_pods
        problems = ((each.pod, self._positions[each].problem) for each in wanted)
        return {
            "pods": len(pods),
            "streams": len(wanted),
            "containers": len({each.name for each in wanted}),
            "isLimited": len(runs) > len(wanted) or len(pods) > len(newest),
            "problem": next((f"{pod}: {problem}" for pod, problem in problems if problem), ""),
        }

    def take(self) -> tuple[list[Object], int]:
        """Return the waiting lines in the order of their times, and how many were dropped."""
        lines = sorted(self._waiting, key=lambda line: line["time"])
        dropped, self._count = self._count - len(lines), 0
        self._waiting.clear()
        return lines, dropped

    async def _read(self, container: Container, run: int, position: _Position) -> None:
        gap = log_lines.gap(run - position.run, was_broken=bool(position.problem))
        is_restarted, mark = run != position.run, position.mark
        position.run, position.is_complete = run, False
        path = kinds.POD.path(container.namespace, container.pod, "log")
        query = {"container": container.name, "timestamps": "true"}
        if position.is_old:
            query["tailLines"] = str(TAIL_LINES)
        elif mark.time:
            query["sinceTime"] = mark.second
        before = query | {"previous": "true"}
        wanted = before if self._previous else query | {"follow": "true"}
        try:
            async with self._client.stream(path, wanted) as stream:
                position.problem, seen = "", mark.time
                start = await self._start_note(path, wanted)
                # A container can crash and restart faster than its status tells. Only now that
                # the stream is open is it certain which run comes before it.
                with contextlib.suppress(ApiError):
                    if not self._previous:
                        sequel = Sequel(mark, gap, await self._start_note(path, before))
                        async with self._client.stream(path, before) as earlier:
                            await self._copy(earlier, container, sequel, needs_time=True)
                position.is_old = False
                if is_restarted and not mark.time:
                    start = gap
                gap = gap if mark.time == seen else log_lines.RESTARTED
                await self._copy(stream, container, Sequel(mark, gap, start))
            position.is_complete = True
        except (ApiError, TransportError) as error:
            position.problem = str(error)
            await asyncio.sleep(RETRY_SECONDS)

    async def _start_note(self, path: str, query: dict[str, str]) -> str:
        """Return a note if the query leaves out the start of the log."""
        if "tailLines" not in query:
            return ""
        longer = query | {"tailLines": str(TAIL_LINES + 1), "follow": "false"}
        async with self._client.stream(path, longer) as stream:
            lines = log_lines.Lines()
            count = sum([len(lines.feed(piece)) async for piece in stream]) + len(lines.end())
        return EARLIER if count > TAIL_LINES else ""

    async def _copy(
        self, stream: HttpStream, container: Container, sequel: Sequel, *, needs_time: bool = False
    ) -> None:
        """Queue the new lines. Those of simulated pods have no time."""
        lines = log_lines.Lines()

        def add(parsed: list[tuple[str, str]]) -> None:
            for line in sequel.pick(each for each in parsed if each[0] or not needs_time):
                self._add(container, *line)

        async for piece in stream:
            add(lines.feed(piece))
            await asyncio.sleep(len(piece) / BYTES_PER_SECOND)
        add(lines.end())

    def _add(self, container: Container, time: str, text: str, is_note: bool) -> None:
        self._count += 1
        source = {"pod": container.pod, "container": container.name}
        self._waiting.append({**source, "time": time, "text": text, "isNote": is_note})


async def feed(
    client: Client, watchers: Watchers, parameters: Parameters
) -> AsyncGenerator[object]:
    """Follow the pods at or below the object `uid`. `previous` asks for the run before the last."""
    watcher = await watchers.covering(parameters.get("ns", ""))
    async with TaskSet("logs") as tasks:
        merger, sent = _Merger(client, tasks, previous=bool(parameters.get("previous"))), None
        while True:
            followed = merger.follow(watcher, parameters.get("uid", ""))
            await asyncio.sleep(FRAME_SECONDS)
            lines, dropped = merger.take()
            if lines or (followed != sent and watcher.has_pods):
                yield {"lines": lines, "dropped": dropped, "isFirst": sent is None, **followed}
                sent = followed
