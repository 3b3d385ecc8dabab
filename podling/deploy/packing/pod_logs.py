"""Prints the output of containers as they come and go, and why they end or cannot start."""

import contextlib
from collections.abc import Callable, Iterable

from podling.aiokit.concurrency.tasks import TaskSet
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object


class PodLogs:
    """Streams the logs of containers, with one stream for each start of a container."""

    def __init__(self, client: Client, tasks: TaskSet, say: Callable[[str], None]) -> None:
        self._client = client
        self._tasks = tasks
        self._say = say
        self._seen: set[tuple[str, str]] = set()
        """The container IDs that were followed and the problems that were printed, by pod UID."""

    def follow(self, pod: Object, containers: Iterable[Object], tail: int | None = None) -> None:
        """Start printing the logs of these containers, and print any new reason why one is failing.

        `containers` are container statuses, and `tail` limits how many earlier lines are shown.
        """
        for status in containers:
            prefix = f"[{meta.name(pod)}/{status['name']}]"
            if self._is_new(pod, _last_run(status)):
                query = {"container": status["name"], "follow": "true"}
                if tail is not None:
                    query["tailLines"] = str(tail)
                self._tasks.spawn(self._print(pod, query, prefix), name=prefix)
            if not meta.is_deleting(pod) and self._is_new(pod, problem := _problem(status)):
                self._say(f"{prefix} {problem}")

    def _is_new(self, pod: Object, fact: str) -> bool:
        is_new = bool(fact) and (meta.uid(pod), fact) not in self._seen
        self._seen.add((meta.uid(pod), fact))
        return is_new

    async def _print(self, pod: Object, query: dict[str, str], prefix: str) -> None:
        path = kinds.POD.path(meta.namespace(pod), meta.name(pod), "log")
        rest = b""
        with contextlib.suppress(ApiError, TransportError):  # The pod may be gone already.
            async with self._client.stream(path, query) as pieces:
                async for piece in pieces:
                    *lines, rest = (rest + piece).split(b"\n")
                    for line in lines:
                        self._say(f"{prefix} {line.decode(errors='replace')}")
        if rest:
            self._say(f"{prefix} {rest.decode(errors='replace')}")


def _last_run(status: Object) -> str:
    """Return the ID of the container's latest run that has a log, or "" if it has never started."""
    if "waiting" in status.get("state", {}):
        status = status.get("lastState", {}).get("terminated", {})
    return str(status.get("containerID", ""))


def _problem(status: Object) -> str:
    state = status.get("state", {})
    waiting = state.get("waiting", {})
    if waiting.get("message") and waiting.get("reason") != "CrashLoopBackOff":
        return f"{waiting.get('reason')}: {waiting['message']}"
    ended = state.get("terminated") or status.get("lastState", {}).get("terminated")
    if "running" in state or not ended or not ended["exitCode"]:
        return ""
    return f"exited with code {ended['exitCode']}: {ended.get('message') or ended.get('reason')}"
