"""Server-side apply conflicts: fields that other managers own with different values."""

from collections.abc import Sequence
from dataclasses import dataclass

from podling.kube.objects.errors import ApiError, Conflict
from podling.kube.objects.meta import Object

_UPDATE = "Update"


@dataclass(frozen=True, slots=True, order=True)
class FieldConflict:
    """A field that an apply would change, and the manager that owns it."""

    manager: str
    operation: str
    """`Apply` or `Update`."""
    subresource: str
    api_version: str
    time: str
    """The time at which the owner last changed one of its fields; empty if unknown."""
    path: str
    """The field's path, such as `.spec.template.spec.containers[name="web"].image`."""

    @property
    def owner(self) -> str:
        """The manager as named in messages. Only an Update manager is qualified by its
        apiVersion.
        """
        text = f'"{self.manager}"'
        if self.subresource:
            text += f' with subresource "{self.subresource}"'
        return f"{text} using {self.api_version}" if self.operation == _UPDATE else text


class ApplyConflict(Conflict):
    """An apply would change fields that other managers own. `force` would take them over.

    Unlike other conflicts, it is not resolved by reading the object again.
    """

    def __init__(self, conflicts: Sequence[FieldConflict]) -> None:
        self.conflicts = tuple(conflicts)
        ApiError.__init__(
            self, _message(self.conflicts), details={"causes": [_cause(one) for one in conflicts]}
        )


def _cause(conflict: FieldConflict) -> Object:
    return {
        "reason": "FieldManagerConflict",
        "message": f"conflict with {conflict.owner}",
        "field": conflict.path,
    }


def _message(conflicts: Sequence[FieldConflict]) -> str:
    if len(conflicts) == 1:
        (only,) = conflicts
        return f"Apply failed with 1 conflict: conflict with {only.owner}: {only.path}"
    by_owner: dict[str, list[str]] = {}
    for conflict in conflicts:
        by_owner.setdefault(conflict.owner, []).append(f"- {conflict.path}")
    lines = [
        line for owner, paths in by_owner.items() for line in (f"conflicts with {owner}:", *paths)
    ]
    return f"Apply failed with {len(conflicts)} conflicts: " + "\n".join(lines)
