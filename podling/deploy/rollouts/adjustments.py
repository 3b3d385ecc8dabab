"""Plans the steps that scale or restart services, which make no release. Pure."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from podling.deploy import model, own_objects
from podling.deploy.live import Live
from podling.deploy.model import ProjectError
from podling.deploy.rollouts.steps import Await, Patch, Step
from podling.kube.deployments import release_labels
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

RESTARTED_AT: Final = "kubectl.kubernetes.io/restartedAt"


def scale(live: Live, counts: Mapping[str, int]) -> list[Step]:
    """Raises ProjectError."""
    found = {meta.name(each): each for each in map(live.service, counts)}
    wanted = {model.service_name(name): count for name, count in counts.items()}
    if problems := [it for name in found for it in _too_many(found[name], wanted[name])]:
        raise ProjectError(*problems)
    return _awaited(
        Patch(name, [release_labels.setting("/spec/replicas", count)])
        for name, count in wanted.items()
    )


def restart(live: Live, names: Iterable[str], time: str) -> list[Step]:
    """Raises ProjectError."""
    patches = []
    for name, each in {meta.name(it): it for it in map(live.service, names)}.items():
        if not each["spec"]["replicas"]:
            raise ProjectError(
                f"{name} has no replicas; start it with: podling project scale {live.project} "
                f"{name}=1"
            )
        notes = {**meta.annotations(each["spec"]["template"]), RESTARTED_AT: time}
        change = release_labels.setting("/spec/template/metadata/annotations", notes)
        patches.append(Patch(name, [change]))
    return _awaited(patches)


def _too_many(deployment: Object, count: int) -> Iterator[str]:
    name = meta.name(deployment)
    if count > model.REPLICAS_MAX:
        yield f"{name}: a service can have at most {model.REPLICAS_MAX} replicas"
    written, paths = sorted(own_objects.written(deployment)), own_objects.claim_paths(deployment)
    if count > 1 and written and deployment["spec"]["strategy"] == release_labels.RECREATE:
        problem = f"{name} writes to the volume {written[0]}, so it can have only one replica"
        if not any(map(model.is_database_path, paths.values())):
            problem += ", unless it has `deploy: {update_config: {order: start-first}}`"
        yield problem


def _awaited(patches: Iterable[Patch]) -> list[Step]:
    made = [*patches]
    names = [each.deployment for each in made]
    return [*made, Await(names, names, is_final=True)]
