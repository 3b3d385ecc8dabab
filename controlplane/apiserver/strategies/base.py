"""What most kinds do, so that a kind's own file holds only what is particular about it."""

import copy
from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Any, ClassVar

from podling.controlplane.apiserver.strategies.strategy import STATUS_METADATA, Part, WriteContext
from podling.controlplane.apiserver.strategies.validation.metadata_validation import (
    validate_metadata,
)
from podling.kube.encoding import strict_json
from podling.kube.kinds import Kind
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object


class BaseStrategy:
    """A kind without defaults, whose metadata alone is validated. Satisfies `Strategy`."""

    allow_unconditional_update = True
    allow_create_on_update = False
    tolerates_stored_errors = True
    parts: Mapping[str, Part] = MappingProxyType({})
    orphans = False
    orphan_warning = ""

    has_status: bool = False
    """The kind has a `/status`: writes to the main resource never change it, and vice versa."""
    new_status: ClassVar[Object] = {}
    """The status of a new object, where there is one. No later status lacks these fields, which
    typed clients require."""
    status_metadata: tuple[str, ...] = STATUS_METADATA
    has_generation: bool = False
    """metadata.generation counts the changes of `generation_of`."""

    def __init__(self, kind: Kind) -> None:
        self.kind = kind

    def name_errors(self, name: str) -> list[str]:
        """What is wrong with a name of such an object."""
        return names.dns_subdomain_errors(name)

    def default(self, obj: Object) -> None:
        """Nothing to fill in."""

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        if self.has_status:
            obj["status"] = copy.deepcopy(self.new_status)
        self._set_generation(obj, 1)

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        # One that was stored before a field had a default would else count as changed in it.
        self.default(old)
        if self.has_status:
            restore(new, old, "status")
        changed = self.has_generation and not strict_json.equal(
            self.generation_of(new), self.generation_of(old)
        )
        self._set_generation(new, meta.generation(old) + changed)

    def generation_of(self, obj: Object) -> Any:
        """What a change of bumps the generation."""
        return obj.get("spec")

    def validate(self, obj: Object) -> list[FieldError]:
        return validate_metadata(obj, self.kind, self.name_errors)

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        """What `validate` says, but for what is wrong with the old object already.

        One that an earlier version accepted can still be labelled, finalized and corrected.
        """
        return new_errors(self.validate, new, old)

    def prepare_status(self, new: Object, old: Object, context: WriteContext) -> None:
        """Keep the status and the `status_metadata`; everything else is as it was."""
        status, metadata = new.get("status"), dict(meta.metadata(new))
        new.clear()
        new.update({field: value for field, value in old.items() if field != "status"})
        new["metadata"] = dict(meta.metadata(old))
        for field in self.status_metadata:
            restore(new["metadata"], {field: metadata[field]} if metadata.get(field) else {}, field)
        if self.new_status:
            status = copy.deepcopy(self.new_status) | (status or {})
        if status is not None:
            new["status"] = status

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        after, before = meta.metadata(new), meta.metadata(old)
        if all(after.get(field) == before.get(field) for field in self.status_metadata):
            return []
        return new_errors(lambda obj: validate_metadata(obj, self.kind, self.name_errors), new, old)

    def prepare_delete(self, obj: Object, context: WriteContext) -> None:
        """Nothing but its finalizers holds it."""

    def can_wait(self, new: Object, old: Object) -> bool:
        return False

    def graceful_deletion(self, obj: Object, options: Mapping[str, Any]) -> int:
        return 0

    def warnings(self, obj: Object) -> list[str]:
        return []

    def _set_generation(self, obj: Object, generation: int) -> None:
        if self.has_generation:
            obj["metadata"]["generation"] = generation
        else:
            obj["metadata"].pop("generation", None)


def new_errors(
    validate: Callable[[Object], list[FieldError]], new: Object, old: Object
) -> list[FieldError]:
    """What is wrong with the new object, but not with the old one."""
    errors = validate(new)
    known = validate(old) if errors else []
    return [error for error in errors if error not in known]


def restore(new: Object, old: Object, field: str) -> None:
    """Make a field what it was, absent if it was absent."""
    if field in old:
        new[field] = old[field]
    else:
        new.pop(field, None)
