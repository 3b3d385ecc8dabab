"""The few places where kube-apiserver tells an empty list or map from an absent one. Pure.

Neither is stored, so `schema.check` removes the empty ones from a request, and notes their paths.
Upstream still sees them while it validates, and some of its code compares with `nil`.
"""

import copy
import re
from collections.abc import Iterator, Sequence

from podling.controlplane.apiserver.strategies.validation.rules import recent, value_at
from podling.kube import kinds, schema
from podling.kube.custom import definition
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

_POD_CLAIMS = re.compile(r"(.*\.)?spec\.resources\.claims")
_GROUPS = ".securityContext.supplementalGroups"
_NOT_EPHEMERAL = re.compile(
    r"spec\.ephemeralContainers\[\d+\]\.(ports|resizePolicy|resources\.\w+)"
)
_ROOT_KEYWORD = re.compile(r"(spec\.versions\[(\d+)\]\.schema\.openAPIV3Schema)\.([\w-]+)")
_COUNTED = {
    kinds.NETWORK_POLICY: "spec.",
    kinds.MUTATING_WEBHOOK_CONFIGURATION: "webhooks",
    kinds.VALIDATING_WEBHOOK_CONFIGURATION: "webhooks",
}
"""Where an empty collection counts as a change, and increments the generation at every update."""


def errors(kind: Kind, paths: Sequence[str], new: Object, old: Object | None) -> list[FieldError]:
    """Return the errors of the empty collections that a request had at `paths`."""
    found = {path: error for path in paths for error in _errors_at(path, new, old or {})}
    stored = _stored(kind, old) if found and old else set()
    return [error for path, error in found.items() if path not in stored]


def count_generation(kind: Kind, paths: Sequence[str], new: Object, old: Object) -> None:
    """Increment the generation if upstream takes one of the empty collections for a change."""
    if kind in _COUNTED:
        added = set(paths) - _stored(kind, old)
        if any(path.startswith(_COUNTED[kind]) and path != "spec.policyTypes" for path in added):
            new["metadata"]["generation"] = meta.generation(old) + 1


def _stored(kind: Kind, old: Object) -> set[str]:
    """Return the paths of the empty collections in a stored object, which release 0.1 kept."""
    return set(schema.check(kind, copy.deepcopy(old)).emptied)


def _errors_at(path: str, new: Object, old: Object) -> Iterator[FieldError]:
    if keyword := _ROOT_KEYWORD.fullmatch(path):
        for index, version in enumerate(definition.versions(new)):
            if index == int(keyword[2]) and "status" in (version.get("subresources") or ()):
                yield from definition.root_keyword_errors({keyword[3]: []}, keyword[1])
    elif path in ("data", "binaryData") and old.get("immutable") and path not in old:
        yield FieldError.forbidden(path, "field is immutable when `immutable` is set")
    elif _POD_CLAIMS.fullmatch(path):
        text = "claims may not be set for Resources at pod-level"
        if value_at(new, path.removesuffix(".claims")) is not None:  # Its gate may be off.
            yield from recent([FieldError.forbidden(path, text)])
    elif _NOT_EPHEMERAL.fullmatch(path):
        yield FieldError.forbidden(path, "cannot be set for an Ephemeral Container")
    elif path.endswith(_GROUPS):
        if value_at(new, f"{path.removesuffix(_GROUPS)}.os.name") == "windows":
            yield from recent([FieldError.forbidden(path, "cannot be set for a windows pod")])
    elif path == "spec.overhead" and not old and "overhead" not in new["spec"]:
        text = "Pod Overhead set without corresponding RuntimeClass defined Overhead"
        yield from recent([FieldError.forbidden(path, text)])
