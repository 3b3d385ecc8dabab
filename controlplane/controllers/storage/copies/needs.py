"""The images and host paths that pods need of a machine, which the scheduler does not check. Pure.

The target of a move is compared with the volume's present machine. What both lack does not stop the
move, because the pods are no worse off afterward.
"""

from collections.abc import Iterable, Iterator, Mapping

import msgspec

from podling.kube.objects import meta
from podling.kube.objects.meta import Object


class NeededImage(msgspec.Struct, frozen=True):
    name: str
    pull_policy: str = ""
    runtime_handler: str = ""
    last_id: str = ""
    """The ID of the image that the container has run under this name, if it has."""
    secrets: tuple[str, ...] = ()
    """The names of the pod's pull secrets."""


class Needs(msgspec.Struct, frozen=True):
    images: tuple[NeededImage, ...] = ()
    host_paths: tuple[str, ...] = ()
    secrets: dict[str, Object] = {}
    """The pull secrets that exist, by name. The pods of a group share a namespace."""

    def without_pulls(self) -> Needs:
        """Return these needs with `imagePullPolicy: Never` for each image, to ask a machine about
        its `podling image map` entries without making it pull anything.
        """
        return Needs(tuple(msgspec.structs.replace(e, pull_policy="Never") for e in self.images))


class Fitness(msgspec.Struct, frozen=True):
    """A machine's report on which of the needed images and paths it can provide."""

    lacks: dict[str, str] = {}
    """For each image or path that the machine cannot provide, a sentence that says why."""
    unmapped: tuple[str, ...] = ()
    mapped: tuple[str, ...] = ()
    """The images for which the machine has a `podling image map` entry."""


def of(pods: Iterable[Object], handlers: Mapping[str, str], secrets: Iterable[Object]) -> Needs:
    """Return what the pods need of a machine. `handlers` has the handler of each RuntimeClass."""
    images, paths = list[NeededImage](), list[str]()
    for pod in pods:
        images += _images(pod, handlers.get(pod["spec"].get("runtimeClassName", ""), ""))
        sources = filter(None, (each.get("hostPath") for each in pod["spec"].get("volumes") or ()))
        paths += [e["path"] for e in sources if not e.get("type", "").endswith("OrCreate")]
    data = {meta.name(each): {"data": each.get("data") or {}} for each in secrets}
    return Needs(tuple(dict.fromkeys(images)), tuple(dict.fromkeys(paths)), data)


def pull_secrets(pod: Object) -> tuple[str, ...]:
    return tuple(e["name"] for e in pod["spec"].get("imagePullSecrets") or () if e.get("name"))


def unmet_need(target: Fitness, owner: Fitness) -> str:
    """Return why pods that can run on their present machine could not on the target, or ""."""
    for name in owner.mapped:
        if name in target.unmapped:
            return f'it lacks the mapping of the image "{name}"; see: podling image map --help'
    return next((why for need, why in target.lacks.items() if need not in owner.lacks), "")


def _images(pod: Object, handler: str) -> Iterator[NeededImage]:
    spec, status, secrets = pod["spec"], pod.get("status") or {}, pull_secrets(pod)
    states = *(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())
    ran = {each["name"]: each.get("imageID", "") for each in states}
    for each in (*(spec.get("initContainers") or ()), *spec["containers"]):
        policy, last_id = each.get("imagePullPolicy", ""), ran.get(each["name"], "")
        yield NeededImage(each["image"], policy, handler, last_id, secrets)
    for each in filter(None, (volume.get("image") for volume in spec.get("volumes") or ())):
        yield NeededImage(each["reference"], each.get("pullPolicy", ""), handler, "", secrets)
