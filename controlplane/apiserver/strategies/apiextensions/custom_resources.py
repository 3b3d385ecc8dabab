"""Objects of a CustomResourceDefinition: validated by its schema and its CEL rules.

Source: k8s.io/apiextensions-apiserver `pkg/registry/customresource`.
"""

from collections.abc import Mapping
from typing import Any

from podling.controlplane.apiserver.strategies.base import BaseStrategy, new_errors, restore
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.strategies.validation.metadata_validation import (
    finalizer_warnings,
)
from podling.kube.cel.errors import CelUnavailable
from podling.kube.cel.rules import blocked_by
from podling.kube.custom import pruning, subresources, validation
from podling.kube.custom.version_schema import VersionSchema
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import FieldError, Invalid
from podling.kube.objects.field_errors import TOLERATED
from podling.kube.objects.meta import Object

DEFAULTS_BYTES_MAX = 4 << 20
"""More than an object can have that is within the limits on its size and its values."""


class CustomResourceStrategy(BaseStrategy):
    """The strategy for one version of a custom resource."""

    allow_unconditional_update = False
    has_generation = True
    tolerates_stored_errors = False
    """Custom resources ratchet by upstream's rules: `self > oldSelf` must fail without a change."""

    def __init__(self, kind: Kind, schema: VersionSchema, parts: Mapping[str, Any]) -> None:
        """`parts` are the version's `subresources`."""
        super().__init__(kind)
        self.has_status = parts.get("status") is not None
        self._schema = schema
        self._scale = parts.get("scale")

    def default(self, obj: Object) -> None:
        """Raises errors.Invalid before the defaults of a long list take gigabytes."""
        try:
            pruning.default(self._schema.node, obj, DEFAULTS_BYTES_MAX)
        except pruning.TooManyDefaults:
            wrong = FieldError.forbidden("", "its defaults make the object too large to be stored")
            raise Invalid(kind=self.kind, name=meta.name(obj), errors=[wrong]) from None

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        super().prepare_create(obj, context)
        if self.has_status:
            del obj["status"]

    def generation_of(self, obj: Object) -> Any:
        """Return everything but the metadata. With a status subresource, the status is unchanged
        here.
        """
        return {name: value for name, value in obj.items() if name != "metadata"}

    def validate(self, obj: Object) -> list[FieldError]:
        return super().validate(obj) + self._violations(obj, None)

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        return new_errors(super().validate, new, old) + self._violations(new, old)

    def warnings(self, obj: Object) -> list[str]:
        return finalizer_warnings(meta.finalizers(obj))

    def update_warnings(self, new: Object, old: Object) -> list[str]:
        return finalizer_warnings(set(meta.finalizers(new)).difference(meta.finalizers(old)))

    def prepare_status(self, new: Object, old: Object, context: WriteContext) -> None:
        """Keep only the status from the request, and everything else from the stored object."""
        sent = dict(new)
        new.clear()
        new.update(old)
        new["metadata"] = dict(meta.metadata(old))
        restore(new["metadata"], dict(meta.metadata(sent)), "managedFields")
        restore(new, sent, "status")

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        errors = validation.validate_status(self._schema.node, new, old)
        if self._scale is not None:
            errors += subresources.scale_violations(new, self._scale, spec=False)
        return self._with_rules(errors, new, old)

    def _violations(self, obj: Object, old: Object | None) -> list[FieldError]:
        errors = validation.validate(self._schema.node, obj, old)
        if self._scale is not None:
            errors += subresources.scale_violations(obj, self._scale, spec=True)
        return self._with_rules(errors, obj, old)

    def _with_rules(
        self, errors: list[FieldError], obj: Object, old: Object | None
    ) -> list[FieldError]:
        if not self._schema.rules:
            return errors
        if blocked := blocked_by(errors):
            return [*errors, blocked]
        tolerated: list[str] = []
        try:
            errors += self._schema.rules.check(obj, old, tolerated.append)
        except CelUnavailable:
            # Removing a finalizer must stay possible, or the object could never be deleted.
            is_finalizing = old is not None and meta.is_deleting(old) and _same_content(obj, old)
            if not is_finalizing:
                raise
        return errors + [FieldError("", TOLERATED, text) for text in tolerated]


def _same_content(new: Object, old: Object) -> bool:
    """Return whether an update changes only metadata, of which rules see nothing but the name."""
    return new | {"metadata": None} == old | {"metadata": None}
