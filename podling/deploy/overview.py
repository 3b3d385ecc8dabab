"""Lists projects and their releases for `podling project`, also for a read-only user."""

import contextlib
from typing import NamedTuple

from podling.aiokit.timing.clock import system_wall_clock
from podling.deploy import model, own_objects
from podling.deploy.model import ProjectError
from podling.deploy.releases import history
from podling.deploy.releases.release import Entry, Release
from podling.deploy.rollouts.project_objects import look
from podling.deploy.status import report, standing
from podling.deploy.status.report import Standing
from podling.deploy.status.standing import current as current
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta
from podling.kube.objects.errors import Forbidden
from podling.kube.objects.meta import Object
from podling.node.images import packed_names

_SHOWN = kinds.CONFIG_MAP, kinds.DEPLOYMENT, kinds.JOB


class Overview(NamedTuple):
    name: str
    standing: Standing

    @property
    def release(self) -> Entry:
        return self.standing.release

    @property
    def state(self) -> str:
        return self.standing.state


async def projects(client: Client, own: str, now: float | None = None) -> list[Overview]:
    """Return all deployed projects, or only the one in the namespace `own` if the client may not
    list other namespaces. `now` is the cluster's time, and by default this machine's.
    """
    selector = f"{own_objects.MANAGED_BY}={own_objects.MANAGER}"
    try:
        lists = [await client.list(kind, "", label_selector=selector) for kind in _SHOWN]
        names = sorted({meta.namespace(it) for each in lists for it in each.items})
    except Forbidden:
        names = [own]
    found = {name: await _standing(client, name, now) for name in names}
    return [Overview(name, each) for name, each in found.items() if each]


async def releases(client: Client, name: str) -> list[Entry]:
    """Return a project's releases, oldest first. Raises ProjectError."""
    with contextlib.suppress(Forbidden):
        if recorded := history.entries(await look(client, name, [kinds.CONFIG_MAP])):
            return recorded
    if found := await _standing(client, name):
        return found.history
    raise report.not_deployed(name)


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


async def _standing(client: Client, name: str, now: float | None = None) -> Standing | None:
    """Read the objects, which also works with an older server, or else ask the server."""
    try:
        live = await look(client, name, standing.NEEDED)
    except Forbidden:
        return await report.read_standing(client, name)
    return standing.of(live, now or system_wall_clock())
