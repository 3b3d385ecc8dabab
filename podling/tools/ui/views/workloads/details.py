"""The feed of one object of any kind: its YAML and its Events.

Watches only say when to read again, so no object is kept, and every error reaches the page.
"""

import asyncio
import contextlib
from collections.abc import AsyncGenerator
from http import HTTPStatus
from typing import Final, NamedTuple, NoReturn

from podling.aiokit.concurrency.tasks import TaskSet
from podling.diagnosis import owner_summary, pod_summary
from podling.kube import kinds
from podling.kube.client import discovery
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.encoding import yaml_writer
from podling.kube.kinds import Kind
from podling.kube.objects import field_selectors, meta, pod_state, project_labels
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object
from podling.tools.ui.cluster_time import ClusterTime
from podling.tools.ui.endpoints import Parameters
from podling.tools.ui.redaction import redacted
from podling.tools.ui.views.workloads import watching

EVENTS_MAX: Final = 100
MESSAGE_MAX: Final = 2000
FRAME_SECONDS: Final = 0.25
RETRY_SECONDS: Final = 2.0


class Target(NamedTuple):
    """The object that a link names."""

    kind: Kind
    namespace: str
    name: str


async def target_of(client: Client, parameters: Parameters) -> Target:
    """Return the object that a link names. Raises ValueError, ApiError or TransportError."""
    api, kind, namespace, name = (parameters.get(key, "") for key in ("api", "kind", "ns", "name"))
    # Without a proper name the path would be that of a list, whose Secrets are not redacted.
    if name in ("", ".", "..") or namespace in (".", "..") or "/" in name + namespace:
        raise ValueError("This link does not name an object.")
    found = kinds.find_kind(api, kind)
    if found is None:
        served = [each.kind for each in await discovery.served_kinds(client)]
        group = api.rpartition("/")[0]
        same = [each for each in served if each.kind == kind and (not api or each.group == group)]
        if not same:
            raise ValueError(f"The cluster does not serve the kind {kind} in {api or 'any group'}.")
        found = next((each for each in same if each.api_version == api), same[0])
    return Target(found, (namespace or "default") if found.namespaced else "", name)


async def read(client: Client, target: Target) -> Object | None:
    """Return the object, redacted and without managedFields, or None if it does not exist."""
    try:
        obj = await client.get(target.kind, target.name, target.namespace)
    except ApiError as error:
        if error.code == HTTPStatus.NOT_FOUND:
            return None
        raise
    obj.setdefault("metadata", {}).pop("managedFields", None)
    return redacted(obj)


async def feed(client: Client, time: ClusterTime, parameters: Parameters) -> AsyncGenerator[object]:
    target = await target_of(client, parameters)
    name = field_selectors.escape(target.name)
    about = f"involvedObject.kind={target.kind.kind},involvedObject.name={name}"
    changed, sent = asyncio.Event(), None
    async with TaskSet("details") as tasks:
        for kind, selector in ((target.kind, f"metadata.name={name}"), (kinds.EVENT, about)):
            tasks.spawn(_notice(client, kind, target.namespace, selector, changed), name=kind.kind)
        while True:
            changed.clear()
            obj, events, problem = await read(client, target), [], ""
            try:
                listed = await client.list(kinds.EVENT, target.namespace, field_selector=about)
                events = listed.items
            except ApiError as error:
                problem = str(error)
            now = time.now()
            latest = panel_content(target, obj, events, now) | {"eventsProblem": problem}
            if latest != sent:
                yield (sent := latest)
            await asyncio.sleep(FRAME_SECONDS)
            may_recover = obj and target.kind == kinds.POD and pod_summary.recent_crash(obj, now)
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(changed.wait(), RETRY_SECONDS if may_recover else None)


async def _notice(
    client: Client, kind: Kind, namespace: str, selector: str, changed: asyncio.Event
) -> NoReturn:
    while True:
        with contextlib.suppress(ApiError, TransportError):
            async with client.watch(
                kind, namespace, field_selector=selector, bookmarks=False
            ) as changes:
                async for _ in changes:
                    changed.set()
        await asyncio.sleep(RETRY_SECONDS)
        changed.set()


def panel_content(
    target: Target, obj: Object | None, events: list[Object], now: float | None = None
) -> Object:
    """Return what the panel shows. `events` may include those of earlier objects of that name."""
    if obj is not None:
        own = (None, "", meta.uid(obj), target.name)  # Kubelets give a Node's name as its UID.
        events = [each for each in events if each["involvedObject"].get("uid") in own]
    events = sorted(events, key=lambda each: (owner_summary.last_seen(each), meta.name(each)))
    events = events[::-1][:EVENTS_MAX]
    is_custom = target.kind not in kinds.BUILT_IN
    found: Object = {"events": [_event(each) for each in events], "object": None}
    if obj is None:
        return found
    warning = next(filter(owner_summary.explains, events), None)
    summary, progress = owner_summary.state(obj, warning, now)
    related = [
        {"role": "Owner", "api": each["apiVersion"], "kind": each["kind"], "name": each["name"]}
        for each in meta.owner_references(obj)[:10]
    ]
    if target.kind == kinds.POD and (node := pod_state.node_name(obj)):
        related.append({"role": "Runs on", "api": "v1", "kind": "Node", "name": node})
    found["object"] = {
        "uid": meta.uid(obj),
        "ns": target.namespace,
        "yaml": yaml_writer.dumps(obj).decode(),
        "created": meta.metadata(obj).get("creationTimestamp", ""),
        "progress": progress and progress._asdict(),
        "related": related,
        "service": _service(obj),
        "hasLogs": is_custom or target.kind in watching.WORKLOADS,
        "isWorkload": target.kind in watching.WORKLOADS,
        **summary._asdict(),
    }
    return found


def _service(obj: Object) -> str:
    """Return the service of a project whose workload this is, or ""."""
    is_own = obj["kind"] in ("Deployment", "Job", "CronJob") and not meta.controller_of(obj)
    return meta.name(obj) if is_own and project_labels.is_own(obj, meta.namespace(obj)) else ""


def _event(event: Object) -> Object:
    source = event.get("reportingComponent") or (event.get("source") or {}).get("component")
    return {
        "uid": meta.uid(event),
        "isWarning": event.get("type") == "Warning",
        "reason": event.get("reason", "")[:MESSAGE_MAX],
        "message": event.get("message", "")[:MESSAGE_MAX],
        "source": (source or "")[:MESSAGE_MAX],
        "count": (event.get("series") or event).get("count") or 1,
        "time": owner_summary.last_seen(event),
    }
