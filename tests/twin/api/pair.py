"""Sends each request to kube-apiserver and to Podling, and compares responses and watch events."""

import asyncio
import copy
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack
from random import Random
from typing import Any

import orjson

from podling.kube.client.client import JSON
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from tests.twin.api.excuses import excuse
from tests.twin.api.responses import Response, comparable, differences, send
from tests.twin.sides import TIMEOUT, Side


class Watcher:
    """Follows one object on one server."""

    def __init__(self, side: Side, kind: Kind, name: str, listed: Object) -> None:
        self.last: Object | None = next(iter(listed["items"]), None)
        self._side = side
        self._url = kind.path("default", name)
        self.events = self._follow(kind, name, listed["metadata"]["resourceVersion"])

    async def _follow(self, kind: Kind, name: str, revision: str) -> AsyncIterator[Object]:
        async with self._side.client.watch(
            kind,
            "default",
            resource_version=revision,
            field_selector=f"metadata.name={name}",
            bookmarks=False,
        ) as events:
            async for event in events:
                yield {"type": event.type, "object": event.object}

    async def news(self, is_settled: Callable[[Object], bool]) -> list[tuple[Object, bool | None]]:
        """Return the events up to the object's present state.

        Each comes with None if it changes the object, or else with whether it changes any time.
        """
        found = []
        async with asyncio.timeout(TIMEOUT):
            while (now := await send(self._side, "GET", self._url)).status == 200:
                if is_settled(now.body):
                    break
            while _version(self.last) != _version(now.body if now.status == 200 else None):
                event = await anext(self.events)
                obj = event["object"]
                repeats = event["type"] == "MODIFIED" and _is_like(obj, self.last)
                found.append((event, _times(obj) != _times(self.last) if repeats else None))
                self.last = None if event["type"] == "DELETED" else obj
        return found


class Pair:
    """Both servers. A difference fails the test, with the requests that led to it."""

    def __init__(self, sides: tuple[Side, Side]) -> None:
        self.sides = sides
        self.history: list[str] = []
        self.is_settled: Callable[[Object], bool] = lambda _: True
        """Whether the server's own controllers have finished with the watched object."""
        self._watchers: list[Watcher] = []
        self._watches = AsyncExitStack()

    @property
    def watched(self) -> Object | None:
        """The present state of the watched object."""
        return self._watchers[0].last

    async def watch(self, kind: Kind, name: str) -> None:
        """Watch this object from now on, in place of any other."""
        await self.unwatch()
        collection = kind.path("default")
        self.history.append(f"watch {collection}/{name}")
        url = f"{collection}?fieldSelector=metadata.name={name}"
        lists = [(await send(side, "GET", url)).body for side in self.sides]
        self._compare("lists", *(each["items"] for each in lists))
        for side, listed in zip(self.sides, lists, strict=True):
            self._watchers.append(Watcher(side, kind, name, listed))
            self._watches.push_async_callback(self._watchers[-1].events.aclose)

    async def unwatch(self) -> None:
        self._watchers.clear()
        await self._watches.aclose()

    async def send(self, method: str, url: str, body: Any = None, media: str = JSON) -> Response:
        self.history.append(f"{method} {url} {orjson.dumps(body).decode()}")
        responses = [await send(side, method, url, body, media) for side in self.sides]
        return await self._judge(*responses)

    async def update(self, url: str, change: Callable[[Object], Object], query: str = "") -> None:
        """Read an object, change it, and write it back."""
        read = [await send(side, "GET", url.removesuffix("/finalize")) for side in self.sides]
        self.history.append(f"GET {url}")
        if (await self._judge(*read)).status != 200:
            return
        bodies = [change(copy.deepcopy(each.body)) for each in read]
        shown = orjson.dumps(comparable(bodies[0], ["managedFields"])).decode()
        self.history.append(f"PUT {url}?{query} {shown}")
        sends = zip(self.sides, bodies, strict=True)
        await self._judge(*[await send(one, "PUT", f"{url}?{query}", body) for one, body in sends])

    async def _judge(self, theirs: Response, ours: Response) -> Response:
        self.history[-1] += f" -> {theirs.status}"
        self._compare("responses", _outcome(theirs), _outcome(ours))
        news = [await watcher.news(self.is_settled) for watcher in self._watchers]
        # Whether a write changes only a time depends on the second in which it happens.
        is_timely = any(is_later for events in news for _, is_later in events)
        if news:
            kept = ([one for one, same in each if same is None or not is_timely] for each in news)
            self._compare("events", *kept)
        return theirs

    def _compare(self, what: str, theirs: Any, ours: Any) -> None:
        found = [
            each for each in differences(theirs, ours) if not excuse(f"{self.history[-1]} {each}")
        ]
        assert not found, "\n".join([*self.history, f"The {what} differ:", *found])


def other_count(rng: Random, replicas: int | None) -> int:
    """Return a new replica count. Writing the same to a Scale duplicates upstream's entries."""
    return rng.choice([count for count in range(3) if count != replicas])


def _outcome(response: Response) -> Object:
    """The warnings of a refusal depend on the step that refuses, so they are left out."""
    return (response if response.status < 400 else response._replace(warnings=[])).outcome()


def _is_like(obj: Object, other: Object | None) -> bool:
    # The items of a built-in list have no kind.
    return other is not None and not differences(obj, other, ignored=["kind"])


def _version(obj: Object | None) -> str | None:
    return obj and obj["metadata"]["resourceVersion"]


def _times(obj: Object) -> list[str]:
    return [entry.get("time") for entry in obj["metadata"].get("managedFields", ())]
