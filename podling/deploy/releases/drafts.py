"""Makes the next release from a folder, from an earlier release, or from new variables. Pure."""

import dataclasses
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from podling.deploy import manifests, model, own_objects, recovery_orders, standbys
from podling.deploy.live import Live
from podling.deploy.model import Project, ProjectError
from podling.deploy.own_objects import Secrets
from podling.deploy.releases import kept_domains, kept_volumes
from podling.deploy.releases.history import History, pending_release
from podling.deploy.releases.release import SUCCEEDED, Release, Summary
from podling.deploy.settings import Recipe, Settings
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.images import packed_names

_PASSWORD: Final = "POSTGRES_PASSWORD"


@dataclass(frozen=True, slots=True)
class Draft:
    """A release that has not been rolled out yet, with the Secrets and options for its rollout."""

    release: Release
    secrets: Sequence[Object] = ()
    runs_jobs: bool = True
    notes: Sequence[str] = ()
    accepts_new_answers: bool = False
    """Whether the release succeeds even if `GET /` used to work and now gives a 4xx or a redirect
    loop.
    """
    standby_notes: Sequence[str] = ()
    """Notes that apply only to a cluster with enough machines for standbys."""


class Drafts:
    """Prepares a project's next release, for a deploy, a rollback, a change of variables or a
    removal. Methods raise ProjectError.
    """

    def __init__(self, history: History, live: Live, salt: bytes, author: str, time: str) -> None:
        self.history = history
        self.live = live
        self._secrets = Secrets(live.project, salt, [*live.own(kinds.SECRET).values()])
        self._author = author
        self._time = time

    def deploy(
        self,
        project: Project,
        images: Mapping[str, str],
        source: Summary,
        *,
        knows_standbys: bool = True,
    ) -> Draft:
        """Prepare the release that deploys a folder. `source` says which folder and commit it is
        from.
        """
        if model.image_keys(project.services) - images.keys():
            raise ProjectError(
                f"{project.name} has changed meanwhile: another command changed its settings "
                "while this one was packing; deploy again"
            )
        objects = manifests.objects(project, images, self._secrets)
        if not knows_standbys:  # Such a cluster refuses the annotation from a project's user.
            objects = [*map(standbys.without_wish, objects)]
        given = [each.name for each in project.services if each.replicas is not None]
        summary = msgspec.structs.replace(source, needs=model.needs_of(project.services))
        draft = self._draft("deploy", summary, objects, project.settings, given)
        notes = [*standbys.obstacles(project), *recovery_orders.notes(self.live, objects)]
        return dataclasses.replace(draft, standby_notes=notes)

    def down(self) -> Draft:
        """Prepare a release without any objects, which takes the project down.

        It keeps the variables, because the data in the volumes may need the passwords among them.
        """
        current = self.history.current
        settings = msgspec.structs.replace(current.settings, recipes={}) if current else Settings()
        source = Summary("", origin=current.summary.origin if current else None)
        return self._draft("down", source, [], settings, writer=current.writer if current else "")

    def env(self, values: Mapping[str, str], unset: Collection[str]) -> Draft:
        current = self.history.need_current()
        try:
            settings = current.settings.changed(values, unset)
            every = [values, *map(settings.values, settings.recipes)]
        except ValueError as error:
            raise ProjectError(str(error)) from None
        if problems := [each for it in every for each in model.variable_problems(it)]:
            raise ProjectError(*dict.fromkeys(problems))
        objects = manifests.with_variables(current.objects, settings, self._secrets)
        return self._draft("env", current.summary, objects, settings, writer=current.writer)

    def rollback(self, number: int | None, downgraded: Collection[str]) -> Draft:
        goal = self._goal(number)
        if unknown := sorted(set(downgraded) - goal.workloads.keys()):
            raise ProjectError(f"release {goal.number} has no service {unknown[0]}")
        goal, notes = self._with_what_stays(goal)
        objects, recipes = list(goal.objects), dict(goal.settings.recipes)
        writer, with_old_password = goal.writer, []
        for name, workload in goal.workloads.items():
            if name in downgraded:
                continue
            later = self._release_with_newer_volume(name, workload) or self._last_writer(workload)
            if later is None:
                continue
            writer = writer or later.writer
            image = own_objects.container(later.workloads[name])["image"]
            objects = [it for it in objects if not _belongs(it, name)]
            objects += [it for it in later.objects if _belongs(it, name) or _is_claim(it, objects)]
            recipes[name] = _frozen(name, later.settings, goal.settings)
            if recipes[name].files != [later.settings.of(name)[1]]:
                with_old_password.append(name)
            notes.append(
                f"{name} stays as it is, because an older image may not read the data that {image} "
                f"has written to its volume; --downgrade {name} would roll its image back anyway"
            )
        objects = [*recovery_orders.kept(objects, self.history.need_current().objects)]
        current = self.history.need_current().settings
        settings = msgspec.structs.replace(
            goal.settings,
            recipes=recipes,
            # These are defaults for the next deploy, so they keep their current values.
            builds=current.builds,
            domains=current.domains,
            is_behind_proxy=current.is_behind_proxy,
            recover_after=current.recover_after,
        )
        for at, each in enumerate(objects):
            if meta.name(each) in with_old_password:
                objects[at] = manifests.with_variables([each], settings, self._secrets)[0]
        draft = self._draft(
            f"rollback to {goal.number}", goal.summary, objects, settings, writer=writer
        )
        notes.append(
            "a rollback restores code and variables; it leaves data alone, and runs no migration"
        )
        return dataclasses.replace(draft, runs_jobs=False, notes=notes)

    def _with_what_stays(self, goal: Release) -> tuple[Release, list[str]]:
        """Return the rollback's target release with the project's current domains and data volumes
        added, and notes that tell the user about them.
        """
        today = next(each for each in self.history.succeeded if each.objects)
        # A database's variables say where in a volume its data is, so `rollback` keeps the whole
        # service instead.
        others = {name: it for name, it in today.workloads.items() if not _is_database(it)}
        objects, notes = kept_volumes.applied(goal, today, others)
        objects = kept_domains.applied(objects, today.objects)
        if all(each in goal.objects for each in objects):
            return dataclasses.replace(goal, objects=objects), notes
        return dataclasses.replace(goal, objects=objects, writer=goal.writer or today.writer), notes

    def _goal(self, number: int | None) -> Release:
        current, project = self.history.need_current(), self.live.project
        good = [each for each in self.history.succeeded if each.objects]
        if number is None:
            earlier = (each for each in good if each is not current)
            if found := next(earlier, None):
                return found
            raise ProjectError(f"no earlier release of {project} has succeeded")
        found = next((each for each in self.history.releases if each.number == number), None)
        if found is None or found.outcome != SUCCEEDED or not found.objects:
            why = "is not in the history" if found is None else "has never served"
            raise ProjectError(f"release {number} {why}; see: podling project history {project}")
        return found

    def _release_with_newer_volume(self, name: str, workload: Object) -> Release | None:
        """Return the current release if the service cannot safely be rolled back to `workload`, or
        else None.

        That is so if it now runs a third-party image, such as a database, which writes to a volume
        that `workload` lacks.
        """
        current = self.history.previous
        now = current.workloads.get(name) if current else None
        if now is None or _is_own_code(now):
            return None
        return current if own_objects.written(now) - own_objects.written(workload) else None

    def _last_writer(self, workload: Object) -> Release | None:
        """Return the release that last wrote to this Deployment's volume, if it did so with another
        image.

        Going back to an older image, such as a database's, could damage the data.
        """
        image, claims = own_objects.container(workload)["image"], own_objects.written(workload)
        if _is_own_code(workload) or workload["kind"] == "Job":
            return None
        writers = (
            (release, each)
            for release in self.history.succeeded
            for each in release.workloads.values()
            if claims & own_objects.written(each)
        )
        release, writer = next(writers, (None, workload))
        if (other := own_objects.container(writer)["image"]) == image:
            return None
        if (name := meta.name(workload)) != meta.name(writer):
            raise ProjectError(
                f"{name} would run {image} on data that {meta.name(writer)} has written with "
                f"{other}; allow that with --downgrade {name}"
            )
        return release

    def _draft(
        self,
        action: str,
        source: Summary,
        objects: Sequence[Object],
        settings: Settings,
        scaled: Collection[str] = (),
        writer: str = "",
    ) -> Draft:
        previous = self.history.previous
        counts = {}
        for name, deployment in self.live.own(kinds.DEPLOYMENT).items():
            if name in scaled or release_labels.completed_at(deployment):
                continue
            if previous is None or name in previous.workloads:
                pending = pending_release(deployment, previous)
                counts[name] = pending.replicas if pending else deployment["spec"]["replicas"]
        summary = msgspec.structs.replace(
            source, action=action, author=self._author, time=self._time
        )
        objects = manifests.scaled(objects, counts)
        release = Release(
            self.history.next_number, summary, objects=objects, settings=settings, writer=writer
        )
        return Draft(release, [*self._secrets.made.values()])


def _frozen(name: str, today: Settings, goal: Settings) -> Recipe:
    """Return the recipe of a service that keeps its variables in a rollback.

    Only a PostgreSQL's password goes back, because its clients get their former one.
    """
    plain, secret = today.of(name)
    former = goal.values(name).get(_PASSWORD)
    if former and today.values(name).get(_PASSWORD, former) != former:
        plain.pop(_PASSWORD, None)
        secret[_PASSWORD] = former
    return msgspec.structs.replace(
        today.recipes[name],
        files=[secret],
        literals=plain,
        templates={},
        ignored=sorted(goal.overrides),
    )


def _is_own_code(workload: Object) -> bool:
    """Return whether a workload runs the project's own code, instead of a third-party image.

    A built image that mounts a database's directory counts as third-party.
    """
    container = own_objects.container(workload)
    paths = (each["mountPath"] for each in container.get("volumeMounts", ()))
    if packed_names.is_built(container["image"]):
        return not any(map(model.is_database_path, paths))
    return packed_names.is_packed(container["image"])


def _is_database(workload: Object) -> bool:
    paths = own_objects.claim_paths(workload).values()
    image = own_objects.container(workload)["image"]
    is_like_one = model.is_database_image(image) or any(map(model.is_database_path, paths))
    return is_like_one and not _is_own_code(workload)


def _belongs(obj: Object, service: str) -> bool:
    return meta.name(obj) == service and obj["kind"] in ("Deployment", "Service")


def _is_claim(obj: Object, besides: Sequence[Object]) -> bool:
    return obj["kind"] == "PersistentVolumeClaim" and obj not in besides
