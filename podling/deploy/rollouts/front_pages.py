"""Detects a release after which `GET /` gives a 4xx status or a redirect loop, but worked before.

Such a program is ready and logs no errors, as with Django and a wrong `ALLOWED_HOSTS`. So the
deploy requests `/` from a pod, with the headers that the Ingress would send, both before the
release and during it.
"""

import asyncio
import contextlib
from collections.abc import Iterable, Mapping
from http import HTTPStatus
from typing import Final, NamedTuple, Self
from urllib.parse import quote, urljoin, urlsplit

from podling.deploy.live import Live
from podling.deploy.rollouts.project_objects import ProjectObjects
from podling.kube import kinds
from podling.kube.objects import meta, pod_proxy, pod_state
from podling.kube.objects.meta import Object

REDIRECTS_MAX: Final = 20
"""The number of redirects after which browsers give up, and which counts as a loop here."""
LASTING_SECONDS: Final = 2.0
"""How long `GET /` must keep failing to fail the release, since a program may still be starting."""
REMEDY: Final = (
    "check which hosts and proxies the program accepts, as with Django's ALLOWED_HOSTS and "
    "SECURE_PROXY_SSL_HEADER. If the change is intended, add --accept-new-answer."
)
_REDIRECTS: Final = 301, 302, 303, 307, 308
_TRANSIENT: Final = HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS


class Site(NamedTuple):
    """The host names at which a service's Ingresses serve it, and the port that they forward to."""

    hosts: tuple[str, ...]
    port: int

    @property
    def scheme(self) -> str:
        """The scheme that visitors use: `http` below `localhost`, and `https` for
        any real domain.
        """
        return "http" if self.hosts[0].endswith(".localhost") else "https"


class Visit(NamedTuple):
    """The result of requesting `/` and following its redirects.

    If it is inconclusive, as after a timeout, `has_succeeded` is false and `fault` is empty.
    """

    has_succeeded: bool = False
    fault: str = ""


def sites(objects: Iterable[Object]) -> dict[str, Site]:
    """Return the host names and the port of each service that has an Ingress among `objects`."""
    found: dict[str, Site] = {}
    for ingress in sorted((it for it in objects if it["kind"] == "Ingress"), key=meta.name):
        with contextlib.suppress(LookupError):  # An adopted Ingress may have another shape.
            rule = ingress["spec"]["rules"][0]
            backend = rule["http"]["paths"][0]["backend"]["service"]
            known = found.get(backend["name"], Site((), backend["port"]["number"]))
            found[backend["name"]] = known._replace(hosts=(*known.hosts, rule["host"]))
    return found


async def visit(objects: ProjectObjects, pod: Object, site: Site) -> Visit:
    """Ask a pod for `/`, and follow its redirects within the site."""
    host, target, cookies = site.hosts[0], "/", dict[str, str]()
    for _ in range(REDIRECTS_MAX):
        headers = {pod_proxy.HOST: host, "X-Forwarded-Host": host, "X-Forwarded-Proto": site.scheme}
        if cookies:
            headers["Cookie"] = "; ".join(cookies.values())
        status, answered = await objects.page(pod, site.port, target, headers)
        if status not in _REDIRECTS or "location" not in answered:
            is_refused = 400 <= status < 500 and status not in _TRANSIENT
            return Visit(200 <= status < 400, f"the status {status}" if is_refused else "")
        if cookie := answered.get("set-cookie", "").partition(";")[0]:
            cookies[cookie.partition("=")[0]] = cookie
        try:
            url = urlsplit(urljoin(f"{site.scheme}://{host}{target}", answered["location"]))
        except ValueError:
            return Visit()
        if url.netloc not in site.hosts or url.scheme not in ("http", site.scheme):
            return Visit(has_succeeded=True)  # It leads elsewhere, such as to a login service.
        host, query = url.netloc, f"?{url.query}" if url.query else ""
        target = quote(url.path or "/", safe="/%", errors="replace") + query
    return Visit(fault="a loop of redirects")


class FrontPages:
    """Checks during a rollout that `GET /` still works for the services where it worked before."""

    def __init__(self, objects: ProjectObjects, watched: Mapping[str, Site]) -> None:
        self._objects = objects
        self._watched = watched
        self._passed: set[tuple[str, bool]] = set()
        self._broken_since: dict[str, float] = {}

    @classmethod
    async def before(
        cls, objects: ProjectObjects, live: Live, old: Iterable[Object], new: Iterable[Object]
    ) -> Self:
        """Request `/` from the running pods, and return a checker for the services where that
        works.

        `old` and `new` are the objects of the running release and of the new one.
        """
        had, watched = sites(old), sites(new)

        async def works(name: str) -> bool:
            pod = _ready_pod(live, name) if name in had else None
            return pod is not None and (await visit(objects, pod, had[name])).has_succeeded

        working = await asyncio.gather(*map(works, watched))
        return cls(
            objects, {it: watched[it] for it, ok in zip(watched, working, strict=True) if ok}
        )

    @property
    def in_doubt(self) -> list[str]:
        """The services whose `GET /` is failing, but has not yet failed for LASTING_SECONDS."""
        return [*self._broken_since]

    async def broken(self, live: Live, *, is_last: bool) -> tuple[str, str] | None:
        """Return a service whose `GET /` keeps failing, with an error message, or None.

        Once all services are ready, the caller sets `is_last`, and the services that have already
        passed are checked once more. One of them may be a proxy, which so far has only reached the
        old pods of another service.
        """
        now = asyncio.get_running_loop().time
        for name, site in self._watched.items():
            if (name, is_last) in self._passed or not (pod := _ready_pod(live, name)):
                continue
            if not (fault := (await visit(self._objects, pod, site)).fault):
                self._passed.add((name, is_last))
                self._broken_since.pop(name, None)
            elif now() - self._broken_since.setdefault(name, now()) >= LASTING_SECONDS:
                return name, f"{name} answers {site.hosts[0]}/ with {fault}, but it worked before"
        return None


def _ready_pod(live: Live, name: str) -> Object | None:
    deployment = live.own(kinds.DEPLOYMENT).get(name)
    return next(filter(pod_state.is_ready, live.pods(deployment) if deployment else ()), None)
