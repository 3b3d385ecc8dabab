"""The AlwaysPullImages admission plugin.

It sets the pull policy of containers and image volumes to Always, so that the registry decides each
time whether a pod may use an image.
"""

from collections.abc import Iterator

from podling.controlplane.apiserver.admission.attributes import CREATE, UPDATE, Admission
from podling.controlplane.apiserver.admission.pod_security.findings import CONTAINER_LISTS
from podling.kube import kinds
from podling.kube.objects.field_errors import FieldError
from podling.kube.objects.meta import Object

ALWAYS = "Always"


class AlwaysPullImages:
    applies_to = (kinds.POD,)
    operations = (CREATE, UPDATE)

    async def mutate(self, admission: Admission) -> None:
        for _, holder, field in _pull_policies(admission):
            holder[field] = ALWAYS

    async def validate(self, admission: Admission) -> None:
        """Refuse a pod whose pull policy a later plugin or a webhook has changed again."""
        for path, holder, field in _pull_policies(admission):
            if holder.get(field) != ALWAYS:
                error = FieldError.not_supported(f"{path}.{field}", holder.get(field), [ALWAYS])
                raise admission.forbidden(str(error))


def _pull_policies(admission: Admission) -> Iterator[tuple[str, Object, str]]:
    """Yield the path, the object and the field of each pull policy that must be Always."""
    if admission.obj is None or admission.subresource not in ("", "ephemeralcontainers"):
        return
    spec, old = admission.obj.get("spec") or {}, (admission.old or {}).get("spec") or {}
    if admission.subresource:
        known = {each.get("name") for each in old.get("ephemeralContainers") or ()}
        for index, container in enumerate(spec.get("ephemeralContainers") or ()):
            if container.get("name") not in known:
                yield f"spec.ephemeralContainers[{index}]", container, "imagePullPolicy"
    elif admission.operation == CREATE or not _images(spec) <= _images(old):
        for key in CONTAINER_LISTS:
            for index, container in enumerate(spec.get(key) or ()):
                yield f"spec.{key}[{index}]", container, "imagePullPolicy"
        for index, volume in enumerate(spec.get("volumes") or ()):
            if volume.get("image") is not None:
                yield f"spec.volumes[{index}].image", volume["image"], "pullPolicy"


def _images(spec: Object) -> set[str]:
    return {each.get("image", "") for key in CONTAINER_LISTS for each in spec.get(key) or ()}
