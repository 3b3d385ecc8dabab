"""Describes objects, Events and unready pods in the messages of failed tests."""

from collections.abc import Iterable, Iterator
from urllib.parse import urlencode

from podling.cluster.clients.admin_client import AdminClient, Unreachable
from podling.kube import kinds
from podling.kube.encoding import yaml_writer
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, meta
from podling.kube.objects.errors import ApiError
from podling.kube.objects.meta import Object

SECONDS = 5.0
"""The timeout of each request, which is short because the test may have broken its cluster."""
EVENTS_MAX, PODS_MAX, LOG_LINES, LOG_BYTES = 50, 10, 30, 16 << 10
"""The most that one report shows."""
SYSTEM = "kube-system"


def of_object(api: AdminClient, obj: Object) -> str:
    """Return the object as YAML, followed by its Events."""
    metadata = {key: value for key, value in obj["metadata"].items() if key != "managedFields"}
    text = yaml_writer.dumps(obj | {"metadata": metadata}).decode()
    selector = f"involvedObject.uid={meta.uid(obj)}"
    events = _list(api, kinds.EVENT, meta.namespace(obj), fieldSelector=selector)
    return f"{text}\nEvents:\n{_events(events) or 'none'}"


def of_namespace(api: AdminClient, namespace: str) -> Iterator[tuple[str, str]]:
    """Yield the titles and texts of a report on a namespace, or on all but `kube-system`."""
    try:
        events = _list(api, kinds.EVENT, namespace)
        pods = sorted(_list(api, kinds.POD, namespace), key=_is_healthy)
        sections = [
            ("Events", _events(each for each in events if _is_about_a_test(each))),
            ("unready pods", "\n".join(_problem(pod) for pod in pods if not _is_healthy(pod))),
        ]
        yield from (section for section in sections if section[1])
        for pod in pods[:PODS_MAX]:
            yield from _logs(api, pod)
    except (ApiError, Unreachable) as error:
        yield "report", f"The cluster could not be asked: {error}"


def _list(api: AdminClient, kind: Kind, namespace: str, **query: str) -> list[Object]:
    items = api.request("GET", f"{kind.path(namespace)}?{urlencode(query)}", timeout=SECONDS)
    return [each for each in items["items"] if namespace or meta.namespace(each) != SYSTEM]


def _is_about_a_test(event: Object) -> bool:
    return event["involvedObject"].get("kind") != "Node" or event.get("type") == "Warning"


def _events(events: Iterable[Object]) -> str:
    lines = []
    for event in sorted(events, key=lambda each: int(meta.resource_version(each)))[-EVENTS_MAX:]:
        about, count = event["involvedObject"], event.get("count") or 1
        lines.append(
            f"{event.get('type', '')} {about.get('kind', '')}/{about.get('name', '')} "
            f"{event.get('reason', '')}{f' (x{count})' if count > 1 else ''}: "
            f"{event.get('message', '')}"
        )
    return "\n".join(lines)


def _is_healthy(pod: Object) -> bool:
    succeeded = pod["status"].get("phase") == "Succeeded"
    return succeeded or conditions.status_of(pod, "Ready") == conditions.TRUE


def _statuses(pod: Object) -> list[Object]:
    status = pod["status"]
    return [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]


def _problem(pod: Object) -> str:
    reasons = []
    for container in _statuses(pod):
        for state, details in container["state"].items() if not container["ready"] else ():
            facts = (details.get(key) for key in ("reason", "exitCode", "message"))
            why = ", ".join(str(fact) for fact in facts if fact)
            reasons.append(f"{container['name']} is {state} ({why or 'not ready'})")
    waits = (each.get("message") for each in pod["status"].get("conditions", ()))
    text = "; ".join(reasons or filter(None, waits))
    return f"{meta.key(pod)} is {pod['status'].get('phase')}: {text}"


def _logs(api: AdminClient, pod: Object) -> Iterator[tuple[str, str]]:
    path = kinds.POD.path(meta.namespace(pod), meta.name(pod), "log")
    for container in _statuses(pod):
        query = {"container": container["name"], "tailLines": LOG_LINES, "limitBytes": LOG_BYTES}
        try:
            text = api.request("GET", f"{path}?{urlencode(query)}", timeout=SECONDS)
        except ApiError:  # The container has not started, as the list of unready pods says.
            continue
        if text:
            yield f"log of {meta.key(pod)}, container {container['name']}", text.rstrip("\n")
