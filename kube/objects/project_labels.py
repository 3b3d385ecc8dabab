"""The labels that mark an object as made by `podling deploy` for a project. Pure."""

from typing import Final

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

MANAGER: Final = "podling-deploy"
MANAGED_BY: Final = "app.kubernetes.io/managed-by"
INSTANCE: Final = "app.kubernetes.io/instance"


def of(project: str) -> dict[str, str]:
    return {MANAGED_BY: MANAGER, INSTANCE: project}


def namespace(project: str) -> Object:
    """Return the Namespace of a project."""
    metadata = {"name": project, "labels": of(project)}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}


def is_own(obj: Object, project: str) -> bool:
    """Return whether a deploy has made the object itself, and not one of its controllers."""
    return of(project).items() <= meta.labels(obj).items() and not meta.owner_references(obj)
