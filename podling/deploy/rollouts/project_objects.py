"""Reads the objects in a project's namespace, and changes only those that a deploy made."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Final
from urllib.parse import parse_qsl

import orjson

from podling.deploy import own_objects
from podling.deploy.live import CLAIM, Live, key
from podling.deploy.model import ProjectError
from podling.deploy.releases.release import Release
from podling.deploy.rollouts import impersonation
from podling.deploy.rollouts.deploy_lock import DeployLock
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.client.transport import HttpRequest, TransportError
from podling.kube.deployments import release_labels
from podling.kube.kinds import Kind
from podling.kube.objects import meta, pod_proxy
from podling.kube.objects.errors import ApiError, Invalid, NotFound
from podling.kube.objects.meta import Object

WATCHED: Final = kinds.DEPLOYMENT, kinds.REPLICA_SET, kinds.JOB, kinds.POD, kinds.EVENT
"""The kinds of objects that a rollout polls while it waits for services to start."""
EVERYTHING: Final = (
    *WATCHED,
    *(kinds.CONFIG_MAP, kinds.SECRET, CLAIM),
    *(kinds.SERVICE, kinds.INGRESS, kinds.POD_DISRUPTION_BUDGET),
    *(kinds.NETWORK_POLICY, kinds.CRON_JOB),
)
ANSWER_SECONDS: Final = 2.0


async def look(client: Client, project: str, wanted: Sequence[Kind] = EVERYTHING) -> Live:
    # Each further request at once would need a connection, whose handshake costs more than a list.
    slots = asyncio.Semaphore(len(WATCHED))

    async def listed(kind: Kind) -> list[Object]:
        fields = "type=Warning" if kind == kinds.EVENT else ""
        async with slots:
            items = (await client.list(kind, project, field_selector=fields)).items
        return [each | {"apiVersion": kind.api_version, "kind": kind.kind} for each in items]

    return Live(project, dict(zip(wanted, await _together(map(listed, wanted)), strict=True)))


async def _together[T](requests: Iterable[Awaitable[T]]) -> list[T]:
    """Run requests concurrently, and return their results. Any error is raised after all have
    ended.
    """
    found = []
    for each in await asyncio.gather(*requests, return_exceptions=True):
        if isinstance(each, BaseException):
            raise each
        found.append(each)
    return found


def is_headless(service: Object) -> bool:
    return bool(service["spec"].get("clusterIP") == "None")


class ProjectObjects:
    """Reads and writes the objects in a project's namespace. Each write first renews the deploy
    lock.

    Methods raise ApiError and TransportError, and writes raise LockNotHeld if the lock was lost.
    """

    def __init__(
        self, client: Client, name: str, lock: DeployLock, user: Callable[[], str]
    ) -> None:
        self._client = client
        self.name = name
        self._lock = lock
        self._own, self._user = client, user

    def act_for(self, release: Release) -> None:
        """Send all further requests as the restricted account (project user) that wrote this
        release, if there is one.
        """
        self._client = impersonation.client_for(release.writer, self._own, self._user())

    async def look(self, wanted: Sequence[Kind] = EVERYTHING) -> Live:
        return await look(self._client, self.name, wanted)

    async def get(self, kind: Kind, name: str) -> Object | None:
        try:
            return await self._client.get(kind, name, self.name)
        except NotFound:
            return None

    async def log(self, pod: Object, **query: str) -> str:
        """Return a pod's log, or "" if it cannot be read. `query` has the options
        of the log API.
        """
        path = kinds.POD.path(self.name, meta.name(pod), "log")
        with contextlib.suppress(ApiError, TransportError, TimeoutError):
            async with asyncio.timeout(2 * ANSWER_SECONDS):
                log = await self._client.raw("GET", path, query=query, accept="*/*")
            return log.body.decode(errors="replace")
        return ""

    async def answer(self, pod: Object, port: int) -> int:
        """Return the HTTP status with which a pod answers `GET /`, or 0 if it does not answer."""
        path = kinds.POD.path(self.name, f"{meta.name(pod)}:{port}", "proxy")
        try:
            async with asyncio.timeout(ANSWER_SECONDS), self._client.stream(f"{path}/") as response:
                return response.status
        except ApiError as error:
            is_ours = error.message.startswith(("error trying to reach service", "pods "))
            return 0 if is_ours else error.code
        except TransportError, TimeoutError:
            return 0

    async def page(
        self, pod: Object, port: int, target: str, headers: Mapping[str, str]
    ) -> tuple[int, Mapping[str, str]]:
        """Send a GET to a pod through the API server's proxy, and return its status and headers.

        `headers` must include `pod_proxy.HOST`. The status is 0 if the pod itself did not answer.
        """
        path, _, query = target.partition("?")
        proxy = kinds.POD.path(self.name, f"{meta.name(pod)}:{port}", "proxy")
        sent = {"Accept": "text/html, */*", "User-Agent": own_objects.MANAGER, **headers}
        request = HttpRequest("GET", proxy + path, dict(parse_qsl(query, True)), sent)
        with contextlib.suppress(ApiError, TransportError, TimeoutError, ValueError):
            async with asyncio.timeout(ANSWER_SECONDS):
                response = await self._client.transport.stream(request, timeout=ANSWER_SECONDS)
            await response.close()
            if pod_proxy.HOST in response.headers:
                return response.status, response.headers
        return 0, {}

    async def validate(self, wanted: Iterable[Object]) -> None:
        """Create the objects in a dry run, and raise ProjectError if the API server finds any
        invalid.
        """
        problems = []
        for obj in wanted:
            try:
                path = own_objects.kind_of(obj).path(self.name)
                await self._client.raw(
                    "POST", path, query={"dryRun": "All"}, body=orjson.dumps(obj)
                )
            except Invalid as error:
                problems.append(error.message)
            except ApiError:  # It exists, or a quota would count it twice.
                continue
        if problems:
            raise ProjectError(*problems)

    async def put(self, obj: Object) -> None:
        kind, name = key(obj)
        live = await self.get(kind, name)
        if live and not own_objects.is_own(live, self.name):
            raise ProjectError(
                f"the {kind.kind} {self.name}/{name} was not made by `podling deploy`"
            )
        if obj.get("immutable"):
            if live:  # A killed deploy has left it behind, and it cannot be updated.
                await self.delete(live | {"apiVersion": kind.api_version, "kind": kind.kind})
            await self._lock.renew()
            await self._client.create(kind, obj)
            return
        if live and kind == kinds.SERVICE and is_headless(live) != is_headless(obj):
            await self.delete(obj | {"metadata": live["metadata"]})
        elif live and kind == kinds.DEPLOYMENT:
            await self.patch(kind, name, _replacing(live, obj), "json-patch+json")
        await self.patch(kind, name, obj, "apply-patch+yaml", force="true")

    async def patch(
        self, kind: Kind, name: str, body: object, form: str = "merge-patch+json", **query: str
    ) -> None:
        await self._lock.renew()
        await self._client.raw(
            "PATCH",
            kind.path(self.name, name),
            query={"fieldManager": own_objects.MANAGER, **query},
            body=orjson.dumps(body),
            content_type=f"application/{form}",
        )

    async def delete(self, obj: Object, policy: str = "Background") -> None:
        await self._lock.renew()
        with contextlib.suppress(NotFound):
            await self._client.delete(
                *key(obj), self.name, uid=meta.uid(obj), propagation_policy=policy
            )


def _replacing(live: Object, wanted: Object) -> list[Object]:
    """Return the JSON patch that replaces a Deployment's template and settings as a whole.

    Server-side apply alone would keep the fields that `kubectl rollout undo` has restored, such as
    a volume.
    """
    spec, template = wanted["spec"], wanted["spec"]["template"]
    others = meta.annotations(live["spec"]["template"]).items()
    notes = {name: each for name, each in others if not name.startswith("podling.io/")}
    metadata = {
        "labels": meta.labels(template),
        "annotations": notes | {**meta.annotations(template)},
    }
    replaced = {
        "/metadata/labels": {**meta.labels(live), **meta.labels(wanted)},
        **{f"/spec/{each}": spec[each] for each in ("replicas", "strategy", "minReadySeconds")},
        "/spec/template": template | {"metadata": metadata},
    }
    return [release_labels.setting(*each) for each in replaced.items()]
