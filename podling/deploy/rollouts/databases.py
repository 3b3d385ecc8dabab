"""Finds what a release changes about a project's PostgreSQL servers. Pure."""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from podling.deploy import own_objects
from podling.deploy.live import CLAIM, Live
from podling.deploy.model import ProjectError, is_within
from podling.deploy.releases.history import History
from podling.deploy.releases.release import Release
from podling.deploy.rollouts.steps import Annotate, Say, Step
from podling.kube import kinds
from podling.kube.objects import meta, pod_state, postgres_containers
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import SETS_PASSWORD

_VERSION_IN_NAME: Final = re.compile(
    r"(?:(?:^|/)(?:postgres|postgis):|:(?:[\w.-]*-)?pg)([1-9]\d)(?![\da-z])"
)


class Server(NamedTuple):
    workload: Object
    claim: str

    @property
    def name(self) -> str:
        return meta.name(self.workload)

    @property
    def image(self) -> str:
        return str(own_objects.container(self.workload)["image"])


def servers(release: Release, live: Live) -> Iterator[Server]:
    """Yield the release's servers whose claims exist already."""
    stored = live.own(CLAIM)
    for workload in (each for each in release.objects if each["kind"] == "Deployment"):
        template = workload["spec"]["template"]
        for claim, path in postgres_containers.candidates(template):
            if claim in stored and postgres_containers.has_data(stored[claim], path):
                yield Server(workload, claim)


def new_images(history: History, live: Live, release: Release) -> Iterator[tuple[Server, Object]]:
    """Yield each server that gets another image for its data, with the ready pod that it replaces.

    A server that is not ready may be the one with the wrong version, so it is left out. So is an
    image that upgrades the data by itself.
    """
    for server in servers(release, live):
        former = _former(history, live, server)
        if "autoupgrade" in server.image or not former:
            continue
        earlier, old = former
        before, after = earlier.settings.values(old.name), release.settings.values(server.name)
        running = live.own(kinds.DEPLOYMENT).get(old.name)
        if running and before.get("PGDATA") == after.get("PGDATA"):
            pod = next(filter(pod_state.is_ready, live.pods(running)), None)
            if pod and pod["spec"]["containers"][0]["image"] != server.image:
                yield server, pod


def version_in_name(image: str) -> str:
    """Return the major version that an image's tag states, or ""."""
    found = _VERSION_IN_NAME.search(image.partition("@")[0])
    return found[1] if found else ""


def password_steps(history: History, live: Live, release: Release) -> Iterator[Step]:
    """Yield the steps that have each server with a new password set that when it starts.

    They are never undone, because the former pod must then set the former password. Raises
    ProjectError.
    """
    for server in servers(release, live):
        former, new = _former(history, live, server), _password(release, server)
        if former is None or new is None or new == _password(*former):
            continue
        if new:
            notes = {"name": server.claim, "annotations": {SETS_PASSWORD: "true"}}
            yield Annotate(live.own(CLAIM)[server.claim] | {"metadata": notes})
            yield Say(f"{server.name}: the database gets its new POSTGRES_PASSWORD as it starts")
        elif _password(*former):
            raise ProjectError(
                f"{server.name} would get an empty POSTGRES_PASSWORD, which PostgreSQL does not "
                "accept as a password; give that variable a value"
            )


def _former(history: History, live: Live, server: Server) -> tuple[Release, Server] | None:
    """Return the last release that has run a server on the same claim, and that server."""
    releases = (*history.succeeded, *history.releases[-1:])
    found = ((release, each) for release in releases for each in servers(release, live))
    return next((each for each in found if each[1].claim == server.claim), None)


def _password(release: Release, server: Server) -> str | None:
    """Return the password, or the name of the Secret with its file, which is a hash of that."""
    variables = release.settings.values(server.name)
    if not (file := variables.get("POSTGRES_PASSWORD_FILE")):
        return variables.get("POSTGRES_PASSWORD")
    volumes = server.workload["spec"]["template"]["spec"]["volumes"]
    secrets = {it["name"]: it["secret"]["secretName"] for it in volumes if "secret" in it}
    mounts = own_objects.container(server.workload)["volumeMounts"]
    holding = [(it["mountPath"], it["name"]) for it in mounts if is_within(file, it["mountPath"])]
    return secrets.get(max(holding)[1]) if holding else None
