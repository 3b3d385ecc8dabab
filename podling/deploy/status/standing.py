"""Says which release a project has, how its services do, and whether they are that release.

Pure. The numbers of replicas and a restart are no difference, because a deploy keeps them too.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from podling.deploy import checks, manifests
from podling.deploy.live import Live, key
from podling.deploy.releases import history
from podling.deploy.releases.history import History
from podling.deploy.releases.release import SUCCEEDED, Entry, Release
from podling.deploy.status.report import Service, Standing
from podling.diagnosis import owner_summary, pod_summary
from podling.diagnosis.pod_summary import Summary
from podling.kube import kinds
from podling.kube.deployments import release_labels
from podling.kube.objects import meta, pod_state
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import ONE_OFF

_WORKLOADS: Final = kinds.DEPLOYMENT, kinds.JOB, kinds.CRON_JOB
_COMPARED: Final = kinds.DEPLOYMENT, kinds.CRON_JOB, kinds.SERVICE, kinds.INGRESS
"""A rollback runs no Job, so those of another release may stay."""
NEEDED: Final = (
    *_WORKLOADS,
    *(kinds.REPLICA_SET, kinds.POD, kinds.SERVICE, kinds.INGRESS, kinds.CONFIG_MAP, kinds.SECRET),
)


def of(live: Live, now: float, lost: Collection[str] = ()) -> Standing | None:
    """Return None if nothing is deployed. The pods on the nodes in `lost` are not ready.

    `live` has the kinds in NEEDED. Raises ProjectError.
    """
    known = History(live)
    entries = history.entries(live) or [_entry(each) for each in known.releases]
    if not entries:
        return None
    shown = current(entries) or entries[-1]
    whole = known.current
    if whole and whole is not known.adopted and whole.number > shown.number:
        shown = _entry(whole)  # A release that fails after the project was down stays in place.
    release = next((each for each in known.releases if each.number == shown.number), None)
    differences = [f"the record of release {shown.number} is damaged, so it cannot be compared"]
    if release:
        differences = list(_differences(live, release, known.releases))
    services = [
        _service(live, each, now, lost)
        for kind in _WORKLOADS
        for each in live.own(kind).values()
        if ONE_OFF not in meta.labels(each) and not meta.controller_of(each)
    ]
    for each in release.objects if release else ():
        if each["kind"] == "Deployment" and meta.name(each) not in live.own(kinds.DEPLOYMENT):
            replicas = each["spec"]["replicas"]
            services.append(Service(meta.name(each), "Deployment", "bad", "Missing", 0, replicas))
    return Standing(shown, entries, sorted(services, key=lambda each: each.name), differences)


def current(entries: Sequence[Entry]) -> Entry | None:
    return next((each for each in reversed(entries) if each.outcome == SUCCEEDED), None)


def _entry(release: Release) -> Entry:
    """Leave out the manifests and the variables."""
    return Entry(release.number, release.summary, release.outcome, release.reason)


def _differences(live: Live, release: Release, all_releases: Sequence[Release]) -> Iterator[str]:
    wanted = {key(each): each for each in map(manifests.as_applied, release.objects)}
    for (kind, name), each in wanted.items():
        if kind not in _COMPARED:
            continue
        running = live.own(kind).get(name)
        if running is None or meta.is_deleting(running):
            yield f"the {kind.kind} {name} is missing"
        elif kind in _WORKLOADS and not _is_same(running, each):
            yield f"{name} {_instead(running, release, all_releases)}"
    for name, each in live.own(kinds.DEPLOYMENT).items():
        if (kinds.DEPLOYMENT, name) not in wanted and each["spec"]["replicas"]:
            yield f"{name} runs, but is no part of release {release.number}"


def _is_same(running: Object, wanted: Object) -> bool:
    if running["kind"] != wanted["kind"]:
        return False
    if running["spec"].get("schedule") != wanted["spec"].get("schedule"):
        return False
    return checks.have_same_pods(*(it["spec"].get("jobTemplate", it) for it in (running, wanted)))


def _instead(running: Object, release: Release, all_releases: Sequence[Release]) -> str:
    if pending := history.pending_release(running, release):
        return f"is changing to release {pending.release}, which has not succeeded"
    for other in reversed(all_releases):
        workload = other.workloads.get(meta.name(running))
        if workload and _is_same(running, manifests.as_applied(workload)):
            return f"runs the version of release {other.number}"
    return "was changed outside of a release"


def _service(live: Live, workload: Object, now: float, lost: Collection[str]) -> Service:
    name, kind = meta.name(workload), workload["kind"]
    owners = {meta.uid(each) for each in (workload, *live.revisions(workload))}
    pods = [
        each
        for each in live.all(kinds.POD)
        if (meta.controller_of(each) or {}).get("uid") in owners and pod_state.is_active(each)
    ]
    summaries = [
        Summary("bad", "Node lost")
        if pod_state.node_name(each) in lost
        else pod_summary.summary(each, now=now)
        for each in pods
    ]
    ready = sum(each.tone == "good" for each in summaries)
    shown = owner_summary.state(workload).summary
    if troubled := [each for each in summaries if each.tone in ("bad", "warning")]:
        shown = min(troubled, key=lambda each: each.tone != "bad")
    elif kind == "Deployment" and release_labels.completed_at(workload):
        shown = pod_summary.COMPLETED
    ready, wanted = (ready, workload["spec"]["replicas"]) if kind == "Deployment" else (0, 0)
    nodes = sorted({*filter(None, map(pod_state.node_name, pods))})
    restarts = sum(map(pod_state.restarts, pods))
    return Service(name, kind, shown.tone, shown.label, ready, wanted, restarts, nodes)
