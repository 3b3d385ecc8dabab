"""The checks that stop a release before it changes anything, mostly to prevent data loss. Pure."""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial

from podling.deploy import checks, model, own_objects
from podling.deploy.live import CLAIM, Live, key
from podling.deploy.model import is_within
from podling.deploy.own_objects import claim_paths
from podling.deploy.releases.release import Release
from podling.deploy.rollouts import init_scripts
from podling.diagnosis.wording import kubectl
from podling.kube import kinds
from podling.kube.objects import meta, own_volumes, project_labels
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import TOGETHER
from podling.kube.objects.volumes import SELECTED_NODE


def problems(live: Live, release: Release, objects: Sequence[Object]) -> Iterator[str]:
    """Yield an error message for each reason why the release must not start.

    `objects` are all the objects that it would apply.
    """
    for kind, name in map(key, objects):
        if name not in live.own(kind) and name in map(meta.name, live.all(kind)):
            yield (
                f"the {kind.kind} {live.project}/{name} was not made by `podling deploy`; "
                "delete it, or choose another --name"
            )
    for name in live.migrations():
        yield (
            f"the Job {name} is still running, and is never interrupted by a deploy; wait for it, "
            "or end it yourself: " + kubectl(live.project, "delete", "job", name)
        )
    yield from _scattered(live, release)
    implied = {
        meta.name(each) for each in objects if project_labels.IMPLIED in meta.annotations(each)
    }
    for name, workload in release.workloads.items():
        if release.settings.is_inferred:
            yield from _emptied(live, name, workload)
        for claim in sorted(own_objects.written(workload)):
            if project_labels.FAILED_INIT in meta.annotations(live.own(CLAIM).get(claim, {})):
                yield init_scripts.failure_message(live.project, name, claim)
            if claim in implied:
                yield from _unsaved_data(live, workload, claim)


def lost_databases(live: Live, release: Release) -> Iterator[str]:
    """Yield an error message for each database that would lose its data if the project went down.

    A database can lack a volume only in a project that was deployed without a release history.
    """
    if not release.settings.is_inferred:
        return
    for name, old in live.own(kinds.DEPLOYMENT).items():
        is_database = model.is_database_image(own_objects.container(old)["image"])
        if is_database and not claim_paths(old) and _has_data(live, old):
            yield (
                f"{name} has no volume, so taking it down would empty it; deploy its folder first, "
                f"or give up its data: {kubectl(live.project, 'delete', 'deployment', name)}"
            )


def deleted_claims(live: Live, release: Release) -> Iterator[str]:
    """Yield an error message for each claim that is being deleted, if the release would replace or
    stop its pods.

    Such a claim disappears once its present pods end, and no new pod can mount it.
    """
    running = live.own(kinds.DEPLOYMENT)
    affected = [
        old
        for name, old in running.items()
        if name not in release.workloads or not _stays(old, release.workloads[name])
    ]
    affected += [
        new for name, new in release.workloads.items() if not _stays(running.get(name), new)
    ]
    yield from deleted_claims_of(live, affected)


def deleted_claims_of(live: Live, workloads: Iterable[Object]) -> Iterator[str]:
    affected = [*workloads]
    for name, claim in live.own(CLAIM).items():
        users = sorted({meta.name(each) for each in affected if name in claim_paths(each)})
        if users and meta.is_deleting(claim):
            yield (
                f"somebody has deleted the claim of the volume {name}, so {' and '.join(users)} "
                f"would lose its data. Keep the data with `podling volume undelete "
                f"{live.project}/{name}`, and then try again"
            )


def _stays(old: Object | None, new: Object) -> bool:
    """Return whether a release leaves a Deployment's pods as they are."""
    if old is None or new["kind"] != "Deployment":
        return False
    return checks.have_same_pods(old, new) and old["spec"]["replicas"] == new["spec"]["replicas"]


def _unsaved_data(live: Live, workload: Object, claim: str) -> Iterator[str]:
    """Yield an error message if the running pod keeps data at the path of a new claim, but not on a
    volume, so that replacing the pod would lose it.
    """
    name, old = meta.name(workload), live.own(kinds.DEPLOYMENT).get(meta.name(workload))
    if not old or _repository(old) != _repository(workload):
        return
    if not _has_data(live, old):
        return
    path = claim_paths(workload)[claim]
    mounted = [each["mountPath"] for each in own_objects.container(old).get("volumeMounts", ())]
    is_covered = any(is_within(path, each) for each in mounted)
    if is_covered or any(is_within(it, path) for it in claim_paths(old).values()):
        return
    user = '-U "${POSTGRES_USER:-postgres}"'
    save, restore = ["tar", "-c", "-C", path, "."], ["tar", "-x", "-C", path]
    if "postgres" in path:
        save = ["sh", "-c", f"pg_dumpall {user} --clean --if-exists"]
        # A healthcheck may pass on the server of the init scripts, which has only a Unix socket.
        wait = f"until pg_isready {user} -h localhost; do sleep 1; done"
        restore = ["sh", "-c", f"{wait}; psql {user} -d template1"]
    inside = partial(kubectl, live.project, "exec", f"deployment/{name}")
    delete = kubectl(live.project, "delete", "deployment", name)
    yield (
        f"{name} has its data in {path} on no volume, and this release would start it with an "
        "empty one. Scale the services that use it to 0, and save the data: "
        f"`{inside('--', *save)} >{name}.dump && {delete}`. Deploy again, and restore it before "
        f"you scale them up: `{inside('-i', '--', *restore)} <{name}.dump`"
    )


def _scattered(live: Live, release: Release) -> Iterator[str]:
    """Yield an error message if services that must run on one node have volumes on
    different nodes.
    """
    groups: dict[str, dict[str, str]] = {}
    for workload in release.workloads.values():
        group = meta.labels(workload["spec"]["template"]).get(TOGETHER)
        if not group:
            continue
        for claim in claim_paths(workload):
            notes = meta.annotations(live.own(CLAIM).get(claim, {}))
            if own_volumes.LOCAL in notes.values() and SELECTED_NODE in notes:
                groups.setdefault(str(group), {})[claim] = notes[SELECTED_NODE]
    for nodes in groups.values():
        if len({*nodes.values()}) > 1:
            places = ", ".join(f"{claim} on {node}" for claim, node in sorted(nodes.items()))
            yield (
                f"services share volumes that lie on different nodes: {places}; give each of these "
                "nodes a service of its own that mounts only its volumes, or on several machines, "
                f"bring them together with: podling volume move {live.project}/CLAIM NODE"
            )


def _has_data(live: Live, deployment: Object) -> bool:
    statuses = (
        it for pod in live.pods(deployment) for it in pod["status"].get("containerStatuses", ())
    )
    return any("running" in each.get("state", {}) for each in statuses)


def _emptied(live: Live, name: str, workload: Object) -> Iterator[str]:
    """Yield an error message if the release replaces the pod of a database that has no volume."""
    old, image = live.own(kinds.DEPLOYMENT).get(name), own_objects.container(workload)["image"]
    if not (old and model.is_database_image(image)) or claim_paths(old):
        return
    if _has_data(live, old) and not checks.have_same_pods(old, workload):
        yield (
            f"the database {name} has no volume, so a new pod would empty it; deploy its folder "
            "first, which gives it one"
        )


def _repository(workload: Object) -> str:
    image: str = own_objects.container(workload)["image"]
    return image.partition("@")[0].rpartition("/")[2].partition(":")[0]
