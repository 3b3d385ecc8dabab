"""`DeclaredStrategy`, for kinds that declare their defaults and rules as data (see `rules`)."""

import copy
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any, ClassVar

from podling.controlplane.apiserver.strategies.base import BaseStrategy
from podling.controlplane.apiserver.strategies.validation.rules import Rule, check, immutable
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import section
from podling.kube.objects.meta import Object

#: Dotted path -> the value that an absent field gets.
Defaults = MappingProxyType[str, Any]


class DeclaredStrategy(BaseStrategy):
    """A `Strategy` that applies the defaults and rules in its class attributes."""

    defaults: ClassVar[Defaults] = Defaults({})
    rules: ClassVar[Sequence[Rule]] = ()
    """The validation rules for the whole object."""
    status_rules: ClassVar[Sequence[Rule]] = ()
    """The validation rules for a write to `/status`."""
    immutable: ClassVar[Sequence[str]] = ()
    """The dotted paths of fields that cannot change after creation."""

    def default(self, obj: Object) -> None:
        fill_fields(obj, self.defaults)

    def validate(self, obj: Object) -> list[FieldError]:
        return [*super().validate(obj), *check(self.rules, obj, "")]

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        return [*super().validate_update(new, old), *immutable(new, old, self.immutable)]

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        errors = super().validate_status(new, old)
        return errors + check(self.status_rules, new.get("status"), "status")


def fill_fields(obj: Object, values: Mapping[str, Any]) -> None:
    """Set each dotted path in `values` whose field is absent."""
    for path, value in values.items():
        *parents, field = path.split(".")
        holder = obj
        for parent in parents:
            holder = section(holder, parent)
        if holder.get(field) is None:
            holder[field] = copy.deepcopy(value)
