"""How the users of projects are named, and how their pods are marked. Pure.

A user is the ServiceAccount `PROJECT.USER` in NAMESPACE. There, no pod or Secret of the project can
get its token, and the name alone tells admission whom to limit. This is format 1.
"""

from typing import Final

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

NAMESPACE: Final = "podling-users"
CONFINED: Final = "podling.io/confined"
"""The annotation of a pod that a project's user has written. Admission copies it from the user."""
LIMITED: Final = "podling.io/limited-reach"
"""The annotation of a pod template that a deploy or a project's user has written; see
`limited_reach`."""
ALWAYS: Final = "always"
WHERE_POSSIBLE: Final = "where-possible"
"""The value of CONFINED with which a pod also runs where it gets no namespaces."""
WRITTEN_BY: Final = "podling.io/written-by"
"""The annotation of a ConfigMap or a Secret that names the project's user who wrote its data.

The record of a release can hold any manifests, so those must be applied only as that user.
"""


def is_one(username: str) -> bool:
    return username.startswith(f"system:serviceaccount:{NAMESPACE}:")


def marks(template: Object) -> dict[str, str]:
    """Return the annotations that every copy of a pod template must keep."""
    notes = meta.annotations(template)
    return {key: notes[key] for key in (CONFINED, LIMITED) if key in notes}
