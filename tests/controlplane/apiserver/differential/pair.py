"""Sends each request to kube-apiserver and to Podling, and compares responses and watch events."""

import asyncio
import copy
import re
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack
from random import Random
from typing import Any, NamedTuple

import aiohttp
import orjson

from podling.controlplane.apiserver.request import warning_headers
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import PATIENCE, Api

JSON = "application/json"
MERGE = "application/merge-patch+json"
APPLY = "application/apply-patch+yaml"
VARYING = re.compile(r"[0-9a-f]{8}-[-0-9a-f]{27}|uid-\d+|\d{4}-\d\d-\d\dT[\d:.]+Z")
UNDECLARED = re.compile(r"^.*: field not declared in schema.*", re.DOTALL)
"""Upstream names one of several such fields at random, and may notice them at another step."""


class Response(NamedTuple):
    status: int
    body: Any
    warnings: list[str]


class Theirs:
    """kube-apiserver."""

    def __init__(self, session: aiohttp.ClientSession) -> None:
        self._session = session

    async def send(self, method: str, url: str, body: Any = None, media: str = JSON) -> Response:
        data = None if body is None else orjson.dumps(body)
        headers = {"content-type": media, "user-agent": "test"}
        async with asyncio.timeout(PATIENCE):
            while True:
                async with self._session.request(method, url, data=data, headers=headers) as reply:
                    text = await reply.read()
                if b"storage is (re)initializing" not in text:
                    break
        warnings = {"Warning": ", ".join(reply.headers.getall("Warning", ()))}
        is_json = reply.content_type == JSON
        answer = orjson.loads(text) if is_json else {"kind": "Status", "reason": "NotFound"}
        return Response(reply.status, answer, warning_headers.decode(warnings))

    async def events(self, url: str) -> AsyncIterator[Object]:
        async with self._session.get(f"{url}&watch=true") as reply:
            async for line in reply.content:
                yield orjson.loads(line)


class Ours:
    """Podling."""

    def __init__(self, api: Api) -> None:
        self._api = api

    async def send(self, method: str, url: str, body: Any = None, media: str = JSON) -> Response:
        data = b"" if body is None else orjson.dumps(body)
        reply = await self._api.ask(method, url, data, content_type=media, user_agent="test")
        return Response(reply.status, reply.json, warning_headers.decode(reply.headers))

    async def events(self, url: str) -> AsyncIterator[Object]:
        watch, count = await self._api.watch(url), 0
        try:
            while True:
                count += 1
                yield (await watch.sink.lines(count))[-1]
        finally:
            watch.task.cancel()


class Watcher:
    """Follows one object on one server."""

    def __init__(self, server: Theirs | Ours, collection: str, name: str, listed: Object) -> None:
        self.last: Object | None = next(iter(listed["items"]), None)
        self._server, self._url = server, f"{collection}/{name}"
        query = f"fieldSelector=metadata.name={name}&resourceVersion={_version(listed)}"
        self.events = server.events(f"{collection}?{query}")

    async def news(self, is_settled: Callable[[Object], bool]) -> list[tuple[Object, bool | None]]:
        """Return the events up to the object's present state.

        Each comes with None if it changes the object, or else with whether it changes any time.
        """
        found = []
        async with asyncio.timeout(PATIENCE):
            while (now := await self._server.send("GET", self._url)).status == 200:
                if is_settled(now.body):
                    break
                # Our server shares this event loop, and a read gives its controllers no turn.
                await asyncio.sleep(0)
            while _version(self.last) != _version(now.body if now.status == 200 else None):
                event = await anext(self.events)
                obj = event["object"]
                assert event["type"] != "ERROR", obj
                repeats = event["type"] == "MODIFIED" and _is_like(obj, self.last)
                found.append((event, _times(obj) != _times(self.last) if repeats else None))
                self.last = None if event["type"] == "DELETED" else obj
        return found


class Pair:
    """Both servers. A difference fails the test, with the requests that led to it."""

    def __init__(self, session: aiohttp.ClientSession, api: Api) -> None:
        self.servers = Theirs(session), Ours(api)
        self.history: list[str] = []
        self.ignored: frozenset[str] = frozenset()
        """The names of the fields that are not compared."""
        self.is_settled: Callable[[Object], bool] = lambda _: True
        """Whether the server's own controllers have finished with the watched object."""
        self._watchers: list[Watcher] = []
        self._watches = AsyncExitStack()

    @property
    def watched(self) -> Object | None:
        """The present state of the watched object."""
        return self._watchers[0].last

    async def watch(self, collection: str, name: str) -> None:
        """Watch this object from now on, in place of any other."""
        await self.unwatch()
        self.history.append(f"watch {collection}/{name}")
        url = f"{collection}?fieldSelector=metadata.name={name}"
        lists = [(await server.send("GET", url)).body for server in self.servers]
        self._compare("lists", *(each["items"] for each in lists))
        for server, listed in zip(self.servers, lists, strict=True):
            self._watchers.append(Watcher(server, collection, name, listed))
            self._watches.push_async_callback(self._watchers[-1].events.aclose)

    async def unwatch(self) -> None:
        self._watchers.clear()
        await self._watches.aclose()

    async def send(self, method: str, url: str, body: Any = None, media: str = JSON) -> Response:
        self.history.append(f"{method} {url} {orjson.dumps(body).decode()}")
        responses = [await server.send(method, url, body, media) for server in self.servers]
        return await self._judge(*responses)

    async def update(self, url: str, change: Callable[[Object], Object], query: str = "") -> None:
        """Read an object, change it, and write it back."""
        read = [await server.send("GET", url.removesuffix("/finalize")) for server in self.servers]
        self.history.append(f"GET {url}")
        if (await self._judge(*read)).status != 200:
            return
        bodies = [change(copy.deepcopy(each.body)) for each in read]
        shown = orjson.dumps(comparable(bodies[0], frozenset(["managedFields"]))).decode()
        self.history.append(f"PUT {url}?{query} {shown}")
        sends = zip(self.servers, bodies, strict=True)
        await self._judge(*[await one.send("PUT", f"{url}?{query}", body) for one, body in sends])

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
        found = list(differences(comparable(theirs, self.ignored), comparable(ours, self.ignored)))
        assert not found, "\n".join([*self.history, f"The {what} differ:", *found])


def other_count(rng: Random, replicas: int | None) -> int:
    """Return a new replica count. Writing the same to a Scale duplicates upstream's entries."""
    return rng.choice([count for count in range(3) if count != replicas])


def _outcome(response: Response) -> Object:
    body = response.body
    if body.get("kind") == "Status":
        message = UNDECLARED.sub("undeclared", body.get("message", ""))
        body = {"reason": body.get("reason", ""), "message": message * (response.status != 404)}
    warnings = response.warnings if response.status < 400 else []
    return {"status": response.status, "body": body, "warnings": warnings}


def comparable(value: Any, ignored: frozenset[str] = frozenset()) -> Any:
    """Return a value without what varies: IDs, revisions, times, and the order that they give."""
    if isinstance(value, list):
        return [comparable(item, ignored) for item in value]
    if not isinstance(value, dict):
        return VARYING.sub("*", value) if isinstance(value, str) else value
    result = {
        key: comparable(item, ignored)
        for key, item in value.items()
        if key != "resourceVersion" and key not in ignored
    }
    if "managedFields" in result:
        names = ("manager", "operation", "apiVersion", "subresource")
        result["managedFields"] = {
            " ".join(entry.pop(name, "") for name in names): entry
            for entry in result["managedFields"]
        }
    return result


def differences(theirs: Any, ours: Any, path: str = "") -> Iterator[str]:
    if isinstance(theirs, list) and isinstance(ours, list):
        theirs, ours = dict(enumerate(theirs)), dict(enumerate(ours))
    if isinstance(theirs, dict) and isinstance(ours, dict):
        for key in theirs | ours:
            yield from differences(theirs.get(key, ...), ours.get(key, ...), f"{path}.{key}")
    elif theirs != ours:
        yield f"{path}\n  theirs: {theirs}\n  ours:   {ours}"


def _is_like(obj: Object, other: Object | None) -> bool:
    # The items of a built-in list have no kind.
    unnamed = frozenset(["kind"])
    return other is not None and comparable(obj, unnamed) == comparable(other, unnamed)


def _version(obj: Object | None) -> str | None:
    return obj and obj["metadata"]["resourceVersion"]


def _times(obj: Object) -> list[str]:
    return [entry.get("time") for entry in obj["metadata"].get("managedFields", ())]
