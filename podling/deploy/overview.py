"""Lists projects and their releases for `podling project`, with only the rights of a viewer."""

from collections.abc import Sequence
from typing import NamedTuple

from podling.deploy import model, own_objects
from podling.deploy.live import Live
from podling.deploy.model import ProjectError
from podling.deploy.releases import adoption, history
from podling.deploy.releases.release import SUCCEEDED, Entry, Release
from podling.deploy.rollouts.project_objects import look
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta
from podling.kube.objects.errors import Forbidden
from podling.kube.objects.meta import Object
from podling.node.images import packed_names

_SHOWN = kinds.CONFIG_MAP, kinds.DEPLOYMENT, kinds.JOB


class Overview(NamedTuple):
    name: str
    release: Entry
    state: str


async def projects(client: Client, own: str) -> list[Overview]:
    """Return all deployed projects, or only the one in the namespace `own` if the client may not
    list other namespaces.
    """
    selector = f"{own_objects.MANAGED_BY}={own_objects.MANAGER}"

    async def listed(namespace: str) -> list[Object]:
        lists = [await client.list(kind, namespace, label_selector=selector) for kind in _SHOWN]
        return [it for each in lists for it in each.items]

    try:
        made = await listed("")
    except Forbidden:
        made = await listed(own)
    found = []
    for name in sorted(set(map(meta.namespace, made))):
        live = await look(client, name, _SHOWN)
        if entries := _entries(live):
            found.append(Overview(name, current(entries) or entries[-1], _state(live)))
    return found


async def releases(client: Client, name: str) -> list[Entry]:
    """Return a project's releases, oldest first. Raises ProjectError."""
    if entries := _entries(await look(client, name, _SHOWN)):
        return entries
    raise ProjectError(f"nothing is deployed as {name}; see: podling project list")


def current(entries: Sequence[Entry]) -> Entry | None:
    return next((each for each in reversed(entries) if each.outcome == SUCCEEDED), None)


def service(release: Release, name: str) -> Object:
    """Return the Deployment or Job of the service in which `podling project run` runs a command.

    Without a `name`, that is `web` or the only likely service. Raises ProjectError.
    """
    workloads = release.workloads
    images = {each: own_objects.container(it)["image"] for each, it in workloads.items()}
    lasting = [each for each, it in workloads.items() if it["kind"] == "Deployment"]
    packed = [each for each in lasting if packed_names.is_reserved(images[each])]
    likely = packed or lasting
    chosen = model.service_name(name)
    if not chosen and "web" in likely:
        chosen = "web"
    elif not chosen and len(likely) == 1:
        chosen = likely[0]
    if chosen in workloads:
        return workloads[chosen]
    if not workloads:
        raise ProjectError("the project is down; deploy it, or roll it back")
    problem = f"there is no service {name}" if name else "name a service"
    raise ProjectError(f"{problem}; choose from: {', '.join(workloads)}")


def _entries(live: Live) -> list[Entry]:
    if entries := history.entries(live):
        return entries
    adopted = adoption.adopted(live, 1)
    return [adopted] if adopted else []


def _state(live: Live) -> str:
    deployments = live.own(kinds.DEPLOYMENT).values()
    wanted = [each for each in deployments if each["spec"]["replicas"]]
    ready = [
        it
        for it in wanted
        if it.get("status", {}).get("readyReplicas", 0) >= it["spec"]["replicas"]
    ]
    return f"{len(ready)} of {len(wanted)} services ready" if deployments else "down"
