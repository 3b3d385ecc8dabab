"""Plans the steps that roll out a release, or that go back to the previous one. Pure.

Until a release has succeeded, its plan removes nothing that the previous one needs. It changes only
Deployments in ways that must be undone, and their labels say how (see `release_labels`). So the
cluster can go back by itself after any step. Steps that restrict or delete something come after the
success.
"""

import copy
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

import orjson

from podling.deploy import checks, manifests, model, own_objects
from podling.deploy.live import CLAIM, Live, has_ended, key
from podling.deploy.model import ProjectError
from podling.deploy.releases.drafts import Draft
from podling.deploy.releases.history import pending_release
from podling.deploy.releases.release import Release
from podling.deploy.rollouts import claim_annotations, preflight, transitions
from podling.deploy.rollouts.steps import (
    Await,
    AwaitGone,
    Delete,
    Patch,
    Pause,
    Put,
    Say,
    Step,
)
from podling.kube import kinds
from podling.kube.deployments import release_labels, revisions
from podling.kube.deployments.release_labels import PendingRelease
from podling.kube.objects import conditions, meta
from podling.kube.objects.compose_annotations import MAY_COMPLETE
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import ONE_OFF

ADDRESSES: Final = kinds.INGRESS, kinds.SERVICE, kinds.NETWORK_POLICY, kinds.POD_DISRUPTION_BUDGET
NAMING_SECRETS: Final = (
    *(kinds.DEPLOYMENT, kinds.REPLICA_SET, kinds.POD, kinds.JOB),
    *(kinds.CRON_JOB, kinds.STATEFUL_SET, kinds.DAEMON_SET),
)
SPREAD_SECONDS: Final = 1.0
"""How long to wait for a changed Ingress to reach all nodes, before its old port is closed."""


class Plan(NamedTuple):
    attempt: Sequence[Step]
    """The steps that start the new release, all of which can be undone."""
    conclusion: Sequence[Step]
    """The steps to run after the release has succeeded, which remove what only the old one needed.
    """
    changes_pods: bool


def forward(previous: Release | None, live: Live, draft: Draft) -> Plan:
    """Return the plan that rolls out `draft`. Raises ProjectError if a preflight check fails."""
    objects = [*draft.secrets, *map(manifests.as_applied, draft.release.objects)]
    if problems := list(preflight.problems(live, draft.release, objects)):
        raise ProjectError(*problems)
    planner = _Forward(previous, live, draft)
    attempt = list(planner.attempt())
    return Plan(attempt, list(planner.conclusion()), bool(planner.changed))


def back(previous: Release, live: Live) -> list[Step]:
    """Return the steps that undo a failed rollout and restore `previous`. They delete no volume."""
    deployments, jobs = live.own(kinds.DEPLOYMENT), live.own(kinds.JOB)
    running = live.migrations()
    wanted = {key(each): each for each in previous.objects}
    steps: list[Step] = [
        Delete(it) for name, it in jobs.items() if name not in running and not has_ended(it)
    ]
    blocked, afterwards = set(), list[Step]()
    for name, deployment in deployments.items():
        pending = pending_release(deployment, previous)
        if pending and running and release_labels.is_complete(deployment):
            blocked.add(name)
            steps.append(
                Say(
                    f"{name}: the cluster restores its previous version when the migration has "
                    "ended"
                )
            )
        elif key(deployment) not in wanted:
            steps.append(Delete(deployment))
        elif pending:
            own = live.revisions(deployment)
            steps.append(Patch(name, release_labels.undone(deployment, pending, own)))
            if failed := release_labels.failed_revision(deployment, pending, own):
                afterwards += [Delete(failed), Patch(name, release_labels.ended(deployment))]
    for kind in ADDRESSES:
        for name, obj in live.own(kind).items():
            if name in blocked:
                continue
            if (kind, name) not in wanted:
                steps.append(Delete(obj))
            elif kind in (kinds.SERVICE, kinds.NETWORK_POLICY):
                steps.append(Put(wanted[kind, name]))
    steps += claim_annotations.restore(live, previous.objects)
    names = [name for name in deployments if (kinds.DEPLOYMENT, name) in wanted]
    return [*steps, Await(names, names, is_final=True), *afterwards]


def without_volumes(live: Live) -> Iterator[Step]:
    """Yield the steps that delete the claims, ConfigMaps and Secrets of a project that is down."""
    for name, claim in live.own(CLAIM).items():
        yield from (Delete(claim), AwaitGone([key(claim)]), Say(f"the volume {name} is deleted"))
    yield from map(Delete, live.own(kinds.CONFIG_MAP).values())
    yield from map(Delete, live.own(kinds.SECRET).values())


class _Forward:
    def __init__(self, previous: Release | None, live: Live, draft: Draft) -> None:
        self._previous = previous
        self._live = live
        self._draft = draft
        self._release = draft.release
        self._wanted = {key(it): it for it in map(manifests.as_applied, draft.release.objects)}
        self._running = live.own(kinds.DEPLOYMENT)
        self.changed: list[str] = []
        """The services whose pods this plan replaces or scales."""

    def attempt(self) -> Iterator[Step]:
        for obj in [*self._draft.secrets, *self._wanted.values()]:
            kind, name = key(obj)
            stored = self._live.own(kind).get(name)
            if kind in (kinds.SECRET, CLAIM, *ADDRESSES) and stored is None:
                yield Put(obj)
            elif stored and kind == CLAIM:
                yield from claim_annotations.update(stored, obj)
            elif stored and kind == kinds.NETWORK_POLICY and stored["spec"] != obj["spec"]:
                yield Put(transitions.policy(stored, obj))
        workloads = {
            name: each
            for name, each in self._release.workloads.items()
            if key(each) in self._wanted and (self._draft.runs_jobs or each["kind"] != "Job")
        }
        given = self._release.summary.needs
        needs = {name: [it for it in given.get(name, ()) if it in workloads] for name in workloads}
        started: list[str] = []
        for name in (each for stage in model.stages(needs) for each in stage):
            if needs[name]:
                yield Await(needs[name], [*started])
            yield from self._free_volumes(workloads[name])
            start = self._run if workloads[name]["kind"] == "Job" else self._deploy
            yield from start(name, workloads[name])
            started.append(name)
        if started:
            yield Await(started, started, is_final=True)

    def conclusion(self) -> Iterator[Step]:
        wanted, live = self._wanted, self._live
        for kind in ADDRESSES:
            kept = {name: it for name, it in live.own(kind).items() if (kind, name) in wanted}
            if kind == kinds.SERVICE and any(
                transitions.lost_ports(it, wanted[key(it)]) for it in kept.values()
            ):
                yield Pause(SPREAD_SECONDS)
            yield from (Put(wanted[kind, name]) for name in kept)
        yield from (Put(each) for (kind, _), each in wanted.items() if kind == kinds.CRON_JOB)
        for name in self.changed:
            if deployment := wanted.get((kinds.DEPLOYMENT, name)):
                strategy = release_labels.setting("/spec/strategy", deployment["spec"]["strategy"])
                yield Patch(name, [*release_labels.ended(self._labelled(deployment)), strategy])
        yield from self._prune()
        for name in live.own(CLAIM):
            if wanted and (CLAIM, name) not in wanted:
                yield Say(f"the volume {name} is kept, although no service uses it")

    def _labelled(self, deployment: Object) -> Object:
        """Return an object with only labels: those of the running Deployment, merged with those
        that the new release gives it.
        """
        others = meta.labels(self._running.get(meta.name(deployment), {}))
        return {"metadata": {"labels": {**others, **meta.labels(deployment)}}}

    def _prune(self) -> Iterator[Step]:
        is_down = not self._wanted
        jobs = [kinds.JOB] if self._draft.runs_jobs else []
        left = [
            each
            for kind in (*ADDRESSES, kinds.DEPLOYMENT, kinds.CRON_JOB, *jobs)
            for each in self._live.own(kind).values()
            if key(each) not in self._wanted
        ]
        if not self._draft.runs_jobs:  # A rollback removes the newer code's failed Jobs.
            left += filter(_has_failed, self._live.own(kinds.JOB).values())
        if is_down:
            left += [it for it in self._live.all(kinds.JOB) if ONE_OFF in meta.labels(it)]
        for each in left:
            yield Delete(each, waits=is_down)
            if each["kind"] in (*own_objects.WORKLOADS, "CronJob"):
                yield Say(f"{meta.name(each)}: removed")
        if is_down:
            yield AwaitGone([*map(key, left)])

    def _free_volumes(self, workload: Object) -> Iterator[Step]:
        """Yield the steps that stop any other service which writes to a volume that `workload`
        takes over in this release.
        """
        for name, other in self._running.items():
            given_up = own_objects.written(other)
            if successor := self._release.workloads.get(name):
                given_up -= own_objects.written(successor)
            is_in_the_way = given_up & own_objects.written(workload)
            if is_in_the_way and key(other) != key(workload) and name not in self.changed:
                labels = {**meta.labels(other), **self._pending_labels(name)}
                changes = {"/metadata/labels": labels, "/spec/replicas": 0}
                yield Say(f"{name}: stopping, as {meta.name(workload)} takes over its volume")
                yield Patch(name, [release_labels.setting(*each) for each in changes.items()])
                self._running[name] = other | {"spec": other["spec"] | {"replicas": 0}}

    def _deploy(self, name: str, wanted: Object) -> Iterator[Step]:
        wanted, running = copy.deepcopy(wanted), self._running.get(name)
        is_same = running is not None and checks.have_same_pods(running, wanted)
        if running and _may_complete(running) and not _may_complete(wanted):
            is_same = False
        if running and is_same:
            wanted["spec"]["template"] = running["spec"]["template"]
        if running and (ended := release_labels.completed_at(running)) and _may_complete(wanted):
            must_run_again = not is_same or self._has_new_volume(name, ended)
            if not (must_run_again and self._draft.runs_jobs):
                wanted["spec"]["replicas"] = 0
        if running and not is_same and _excludes_successor(running):
            wanted["spec"]["strategy"] = release_labels.RECREATE
        is_resized = (
            running is not None and running["spec"]["replicas"] != wanted["spec"]["replicas"]
        )
        if not is_same or is_resized or release_labels.of(running or {}):
            wanted["metadata"]["labels"] |= self._pending_labels(name)
            self.changed.append(name)
        if service := self._live.own(kinds.SERVICE).get(name):
            yield Put(transitions.service(service, self._wanted[key(service)], running, wanted))
        yield Put(wanted)

    def _pending_labels(self, name: str) -> Mapping[str, str]:
        """Return the labels that tell the cluster how to restore a Deployment if this release
        fails.

        A first release has nothing to restore, and gets none.
        """
        previous, number = self._previous, self._release.number
        running = self._live.own(kinds.DEPLOYMENT).get(name)
        if previous is None:
            return {}
        if running is None or name not in previous.workloads:
            return PendingRelease(number).labels()
        if earlier := pending_release(running, previous):
            return earlier._replace(release=number).labels()
        own, spec = self._live.revisions(running), running["spec"]
        goal = revisions.find_new(running, own)
        # A complete rollout is what to go back to, even if it came from `kubectl rollout undo`.
        if not release_labels.is_complete(running):
            old = previous.workloads[name]
            goal = next((each for each in own if checks.have_same_pods(each, old)), goal)
        return PendingRelease(
            number, release_labels.hash_of(goal or {}), spec["replicas"], spec["strategy"]["type"]
        ).labels()

    def _run(self, name: str, job: Object) -> Iterator[Step]:
        if last := self._live.own(kinds.JOB).get(name):
            runs = {meta.annotations(each).get(own_objects.RUN) for each in (job, last)}
            is_same = len(runs) == 1 and not _has_failed(last)
            if is_same and not self._has_new_volume(name, _created(last)):
                return
            yield from (Delete(last, waits=True), AwaitGone([key(last)]))
        self.changed.append(name)
        yield Put(job)

    def _has_new_volume(self, name: str, last_run: str) -> bool:
        """Return whether a Job must run again because a volume that it may migrate was created
        after its last run.
        """
        workloads, reached = self._release.workloads, [name]
        for each in reached:
            reached += {*self._release.summary.needs.get(each, ())} - {*reached}
        claims = _written(workloads[it] for it in reached) or _written(workloads.values())
        stored = self._live.own(CLAIM)
        return any(it not in stored or _created(stored[it]) > last_run for it in claims)


def unused(live: Live, expired: Iterable[int], kept: Iterable[Release]) -> Iterator[Step]:
    """Yield the steps that delete the records of expired releases, and the Secrets
    that are unused.
    """
    records = live.own(kinds.CONFIG_MAP)
    yield from (
        Delete(records.pop(it)) for it in map(release_labels.record_name, expired) if it in records
    )
    users = [each["spec"] for kind in NAMING_SECRETS for each in live.all(kind)]
    text = orjson.dumps([users, [*records], [each.objects for each in kept]])
    for name, secret in live.own(kinds.SECRET).items():
        if orjson.dumps(name) not in text:
            yield Delete(secret)


def _written(workloads: Iterable[Object]) -> set[str]:
    return {claim for each in workloads for claim in own_objects.written(each)}


def _excludes_successor(deployment: Object) -> bool:
    """Return whether a Deployment's old pod must stop before a new one can be scheduled.

    That is so if it has the Recreate strategy and writes to a volume that it shares with another
    service.
    """
    is_sharing = "shared" in meta.labels(deployment["spec"]["template"]).values()
    return is_sharing and deployment["spec"]["strategy"] == release_labels.RECREATE


def _may_complete(deployment: Object) -> bool:
    return MAY_COMPLETE in meta.annotations(deployment["spec"]["template"])


def _created(obj: Object) -> str:
    return str(obj["metadata"]["creationTimestamp"])


def _has_failed(job: Object) -> bool:
    return conditions.status_of(job, "Failed") == "True"
