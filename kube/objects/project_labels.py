"""The labels and annotations that `podling deploy` puts on a project's objects. Pure."""

from typing import Final

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

MANAGER: Final = "podling-deploy"
MANAGED_BY: Final = "app.kubernetes.io/managed-by"
INSTANCE: Final = "app.kubernetes.io/instance"
WRITES: Final = "writes.podling.io/"
"""The prefix of the label `writes.podling.io/CLAIM` on a pod that writes to that claim.

The value is `true` if no other pod may write to the claim at the same time, or else `shared`.
"""
TOGETHER: Final = "podling.io/volumes"
"""The label shared by pods that must run on one node, because they share node-local volumes."""
ONE_OFF: Final = "podling.io/one-off"
"""The label of the Jobs and pods that `podling project run` starts."""
AWAIT_ATTACH: Final = "podling.io/await-attach"
"""The annotation of a pod whose output is kept for the first client that attaches."""
VOLUME: Final = "podling.io/volume"
"""The annotation of a claim that says which volume of the project's files it stands for."""
SEED: Final = "podling.io/seed"
"""The annotation of a claim with the image that has its initial data."""
IMPLIED: Final = "podling.io/of-image"
"""The annotation of a claim that exists only because an image declares a `VOLUME`."""
DECLARED: Final = "podling.io/declared"
"""The annotation of a claim that lists the settings that are from the compose file, such as
`copy-interval max-pause`. A deploy removes no others.
"""
STANDBY_STATUS: Final = "podling.io/standby-status"
"""The annotation of a claim that sums up its standby for users who cannot read PersistentVolumes.

It is `building on NODE`, `current on NODE`, `behind on NODE` or `none: REASON`.
"""
SETS_PASSWORD: Final = "podling.io/sets-password"
"""The annotation of a claim, with the value `true`, whose PostgreSQL gives its superuser the
password in POSTGRES_PASSWORD at each start.
"""
FAILED_INIT: Final = "podling.io/failed-init"
"""The annotation of a claim whose database is only partly initialized."""


def of(project: str) -> dict[str, str]:
    return {MANAGED_BY: MANAGER, INSTANCE: project}


def namespace(project: str) -> Object:
    """Return the Namespace of a project."""
    metadata = {"name": project, "labels": of(project)}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}


def is_own(obj: Object, project: str) -> bool:
    """Return whether a deploy has made the object itself, and not one of its controllers."""
    return of(project).items() <= meta.labels(obj).items() and not meta.owner_references(obj)
