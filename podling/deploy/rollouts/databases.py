"""Finds what a release changes about a project's PostgreSQL servers. Pure."""

import base64
import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from podling.deploy import own_objects
from podling.deploy.live import CLAIM, Live
from podling.deploy.releases.drafts import Draft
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


def password_steps(history: History, live: Live, draft: Draft) -> Iterator[Step]:
    """Yield the steps that have each server with a new password set that when it starts.

    They are never undone, because the former pod must then set the former password.
    """
    secrets = live.own(kinds.SECRET) | {meta.name(each): each for each in draft.secrets}
    for server in servers(draft.release, live):
        if former := _former(history, live, server):
            new = _password(draft.release, server, secrets)
            if new and new != _password(*former, secrets):
                claim = live.own(CLAIM)[server.claim]
                notes = {"name": server.claim, "annotations": {SETS_PASSWORD: "true"}}
                yield Annotate(claim | {"metadata": notes})
                yield Say(
                    f"{server.name}: the database gets its new POSTGRES_PASSWORD as it starts"
                )


def _former(history: History, live: Live, server: Server) -> tuple[Release, Server] | None:
    """Return the last release that has run a server on the same claim, and that server."""
    releases = (*history.succeeded, *history.releases[-1:])
    found = ((release, each) for release in releases for each in servers(release, live))
    return next((each for each in found if each[1].claim == server.claim), None)


def _password(release: Release, server: Server, secrets: dict[str, Object]) -> bytes:
    variables = release.settings.values(server.name)
    if not (file := variables.get("POSTGRES_PASSWORD_FILE")):
        return variables.get("POSTGRES_PASSWORD", "").encode()
    spec = server.workload["spec"]["template"]["spec"]
    names = {it["name"]: it.get("secret", {}).get("secretName") for it in spec["volumes"]}
    for mount in own_objects.container(server.workload)["volumeMounts"]:
        if mount["mountPath"] == file and (secret := secrets.get(names[mount["name"]])):
            return base64.b64decode(secret["data"].get(mount.get("subPath"), "")).rstrip(b"\n")
    return b""
