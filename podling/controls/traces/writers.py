"""Serves `/podling/v1/writers`: who made each write through this API server, and why."""

import asyncio
import contextlib
import itertools
from collections import deque
from collections.abc import Iterator
from typing import Final

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.hook import Hook
from podling.controlplane.apiserver.registry.call import Call
from podling.controlplane.apiserver.registry.dependencies import WriteObserver
from podling.controlplane.apiserver.request.messages import Sink
from podling.controls.traces import subscriptions
from podling.controls.traces.subscriptions import Subscriptions, Wish, line
from podling.kube.control import causes

KEPT_MAX: Final = 20_000
"""The most records that are kept for further subscribers. One that falls behind them is dropped."""
TEXT_MAX: Final = 128
GATHER_SECONDS: Final = 0.02


class Trace:
    """Records from the arrival of the first follower until the last one leaves."""

    def __init__(self, core: ApiCore, writes: Hook[WriteObserver]) -> None:
        self._core = core
        self._writes = writes
        self._kept: deque[tuple[int, bytes]] = deque(maxlen=KEPT_MAX)
        self._total = 0
        self._followers: set[asyncio.Event] = set()
        self.handle = Subscriptions(self._send).handle

    async def _send(self, wish: Wish, sink: Sink) -> None:
        sent = self._total - len(self._kept)
        with self._recording() as news:
            while (unsent := self._total - sent) <= len(self._kept):
                sent = self._total
                news.clear()
                newest = list(itertools.islice(reversed(self._kept), unsent))
                lines = [text for revision, text in reversed(newest) if revision > wish.after]
                progress = line(type="progress", revision=self._core.cache.revision)
                await subscriptions.write(sink, b"".join((*lines, progress)))
                if not wish.follow or self._core.checks()["shutdown"]:
                    return
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(subscriptions.PROGRESS_SECONDS):
                        await news.wait()
                await asyncio.sleep(GATHER_SECONDS)
            sink.abort()

    @contextlib.contextmanager
    def _recording(self) -> Iterator[asyncio.Event]:
        """Yield an event that each new record sets."""
        news = asyncio.Event()
        self._followers.add(news)
        self._writes.attach(self._note)
        causes.recording.listeners += 1
        try:
            yield news
        finally:
            causes.recording.listeners -= 1
            self._followers.remove(news)
            if not self._followers:
                self._writes.detach()
                self._kept.clear()

    def _note(self, revision: int, call: Call) -> None:
        texts = {"user": call.user.name, "agent": call.agent, "manager": call.manager}
        cause = None
        if call.origin is not None:
            request, route = call.origin
            agent = request.header("user-agent")
            texts |= {
                "agent": agent,
                "manager": call.options.field_manager or agent.partition("/")[0],
                "command": request.header("kubectl-command"),
                "verb": route.verb,
                "resource": f"{route.resource}.{route.group}".rstrip("."),
                "subresource": route.subresource,
            }
            cause = None if request.source else causes.current.get()
        if cause is not None:
            texts["worker"] = cause.worker
        # A header may hold bytes that are not UTF-8, and the write must not fail for them.
        fields = {k: v[:TEXT_MAX].encode(errors="replace").decode() for k, v in texts.items() if v}
        revisions = cause.revisions if cause else ()
        record = line(type="writer", revision=revision, time=call.now, causes=revisions, **fields)
        self._kept.append((revision, record))
        self._total += 1
        for news in self._followers:
            news.set()
