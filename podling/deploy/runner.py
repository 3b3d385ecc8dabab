"""Runs the commands about a project: reads its folder, packs its code, and rolls out releases."""

import asyncio
import functools
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import NamedTuple

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.system import ids
from podling.cluster.errors import LauncherError
from podling.deploy import (
    manifests,
    one_off,
    overview,
    own_objects,
    stored_certificates,
)
from podling.deploy.live import CLAIM, Live
from podling.deploy.model import Project, ProjectError, Tls
from podling.deploy.one_off.database_clients import with_login
from podling.deploy.packing.pod_logs import PodLogs
from podling.deploy.project_code import Code
from podling.deploy.reading.checkout import Checkout
from podling.deploy.reading.folder import Folder, Past
from podling.deploy.releaser import Releaser
from podling.deploy.releases import origins
from podling.deploy.releases.drafts import Draft, Drafts
from podling.deploy.releases.history import History
from podling.deploy.releases.release import Release, Summary
from podling.deploy.rollouts import databases, impersonation
from podling.deploy.rollouts.project_objects import look
from podling.deploy.rollouts.steps import Step
from podling.deploy.target import Target
from podling.deploy.targets import api_session
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.informer import InformerFactory
from podling.kube.encoding import yaml_writer
from podling.kube.objects import meta, project_labels
from podling.kube.objects.project_labels import VOLUME

EARLIER_LINES = 20


class Request(NamedTuple):
    """The folder to deploy, and those options of `podling deploy` that apply after the folder has
    been read.
    """

    folder: Folder
    name: str = ""
    replaces: bool = False
    accepts_new_answers: bool = False


class Runner:
    """The synchronous entry points that the CLI calls to deploy, inspect and take down projects.

    Methods raise ProjectError, LauncherError and OSError, and rollouts also raise DeployFailed.
    """

    def __init__(self, target: Target, timeout: float, say: Callable[[str], None]) -> None:
        self._target = target
        self._timeout = timeout
        self._say = say
        self.command = target.command
        self._volumes_of = functools.cache(target.volumes_of)

    def connected[T](self, work: Callable[[Client], Awaitable[T]]) -> T:
        return api_session.run(self._target.connect(), work)

    def look(self, name: str) -> Live:
        return self.connected(lambda client: look(client, name))

    def release(
        self, name: str, choose: Callable[[Drafts], Draft], *, accepts_new_answers: bool
    ) -> Release:
        def draft(drafts: Drafts) -> Draft:
            return replace(choose(drafts), accepts_new_answers=accepts_new_answers)

        async def run(client: Client) -> Release:
            self._announce()
            return await self._releaser(client, name).release(draft)

        return self.connected(run)

    def adjust(self, name: str, choose: Callable[[Live, str], Sequence[Step]]) -> dict[str, int]:
        self._announce()
        return self.connected(lambda client: self._releaser(client, name).adjust(choose))

    def render(self, request: Request, live: Live) -> bytes:
        """Return the project's manifests as YAML, for `--dry-run`.

        The code is uploaded too, so that the manifests can be applied to this cluster.
        """
        name = live.project
        current = History(live).current
        project = self._read(request, live, current)
        secrets = own_objects.Secrets(name, self._target.salt())
        images = self._pack(project, live)
        objects = manifests.objects(project, images, secrets)
        if secrets.made:
            self._say("warning: the manifests have the values of Secrets; keep them out of git")
        namespace = project_labels.namespace(name)
        applied = [namespace, *secrets.made.values(), *map(manifests.as_applied, objects)]
        return b"---\n".join(map(yaml_writer.dumps, applied))

    def deploy(self, request: Request) -> tuple[Release, list[str]]:
        """Deploy a folder, and return the release and the lines that list the URLs
        of its services.
        """
        folder, name = request.folder, request.folder.name(request.name)
        try:
            live = self.look(name)
        except LauncherError:
            folder.project(name)  # Report a mistake in the folder before the connection error.
            raise
        self._announce()
        checkout, seen = Checkout(folder.root), History(live).current
        if not request.replaces:
            _check_origin(name, seen, checkout, folder.kind)
        project = self._read(request, live, seen)
        source = Summary(
            action="deploy",
            origin=checkout.origin(folder.kind),
            commit=checkout.commit,
            is_modified=checkout.is_modified(),
        )
        images = self._pack(project, live)
        knows_standbys = self._target.replica_machines() > 0

        def draft(drafts: Drafts) -> Draft:
            latest, current = project, drafts.history.current
            if current and current != seen:  # Another command has made a release meanwhile.
                if not request.replaces:
                    _check_origin(name, current, checkout, folder.kind)
                latest = folder.project(name, self._past(drafts.live, current))
            made = drafts.deploy(latest, images, source, knows_standbys=knows_standbys)
            return replace(made, accepts_new_answers=request.accepts_new_answers)

        async def roll_out(client: Client) -> tuple[Release, list[str]]:
            releaser = self._releaser(client, name)
            await releaser.create_namespace()
            return await releaser.release(draft), await self._target.addresses(client, project)

        return self.connected(roll_out)

    def take_down(self, request: Request, *, with_volumes: bool) -> bool:
        """Remove a project's services, and return whether it had any services or volumes.

        Unless `--name` was given, the project must have been deployed from this folder.
        """
        name = request.folder.name(request.name)

        def check(history: History) -> None:
            if not request.name:
                _check_origin(name, history.current, Checkout(request.folder.root), "")

        async def run(client: Client) -> bool:
            self._announce()
            return await self._releaser(client, name).take_down(check, with_volumes=with_volumes)

        return self.connected(run)

    def one_off(self, name: str, service: str, command: Sequence[str]) -> int:
        """Run a command in a new pod of a service, and return its exit status."""
        live = self.look(name)
        release = History(live).need_current()
        workload, user = overview.service(release, service), self._target.username()
        if (service := meta.name(workload)) in (it.name for it in databases.servers(release, live)):
            command = with_login(service, release.settings.values(service), command)

        def run(client: Client) -> Awaitable[int]:
            creator = impersonation.client_for(release.writer, client, user)
            return one_off.run(client, creator, workload, command, self._say, self._timeout)

        return self.connected(run)

    def follow(self, name: str, write: Callable[[str], None]) -> None:
        """Print the logs of the project's pods until a signal cancels that."""
        self.connected(lambda client: _follow(client, name, write))

    def _announce(self) -> None:
        self._say(f"changing {self._target.description}")

    def _releaser(self, client: Client, name: str) -> Releaser:
        return Releaser(client, self._target, name, self._timeout, self._say)

    def _past(self, live: Live, current: Release | None) -> Past:
        claims = {
            name: meta.annotations(it).get(VOLUME, "") for name, it in live.own(CLAIM).items()
        }
        writer = current.writer if current else ""
        other = writer if writer and writer != self._target.username() else ""

        def certificate(name: str) -> Tls | None:
            now, has_acme = self._target.now(), self._target.has_acme()
            return stored_certificates.choose(live.all(kinds.SECRET), now, name, has_acme=has_acme)

        settings = current.settings if current else None
        return Past(
            settings, claims, self._volumes_of, other, certificate, self._target.trusts_proxies
        )

    def _read(self, request: Request, live: Live, current: Release | None) -> Project:
        project = request.folder.project(request.name, self._past(live, current))
        for service in project.services:
            service.secret_files += self._target.private_paths
        if any(each.built for each in project.services):
            from podling.deploy.building import built_images

            built_images.check_left_out(project, self._target.private_paths)
        for note in project.notes:
            self._say(f"note: {note}")
        return project

    def _pack(self, project: Project, live: Live) -> dict[str, str]:
        with self._target.destination() as to:
            images = Code(to, self._say).stage(project, live)
            self._target.upload(to, sorted({*images.values()}), self._timeout)
        return images


def _check_origin(name: str, current: Release | None, checkout: Checkout, kind: str) -> None:
    """Raise ProjectError if the project's current release was deployed from another folder.

    If `kind` is given, the release must also be from that kind of file, such as a Procfile.
    """
    if current is None or (old := current.summary.origin) is None:
        return
    new, has_commit = checkout.origin(kind or old.kind), checkout.has(current.summary.commit)
    if new.kind == old.kind and origins.is_same_place(old, new, has_old_commit=has_commit):
        return
    remedy = f"to take it down anyway, add --name {name}"
    if kind:
        remedy = (
            "choose another --name, or take over its services, data and variables with --replace"
        )
    raise ProjectError(f"{name} was deployed from {old}, and this is {new}; {remedy}")


async def _follow(client: Client, name: str, write: Callable[[str], None]) -> None:
    async with TaskSet("logs") as tasks:
        informers = InformerFactory(client, ids.system_rng())
        selector = f"{own_objects.INSTANCE}={name}"
        pods = informers.informer(kinds.POD, namespace=name, label_selector=selector)
        logs = PodLogs(client, tasks, write)

        def show(key: str, tail: int | None = None) -> None:
            if pod := pods.get(key):
                logs.follow(pod, pod["status"].get("containerStatuses", ()), tail)

        await informers.start()
        try:
            await pods.wait_synced()
            for pod in pods.objects():
                show(meta.key(pod), EARLIER_LINES)
            pods.subscribe(show, existing=False)
            await asyncio.Event().wait()
        finally:
            await informers.stop()
