"""CustomResourceDefinitions: schemas and names are checked when they are defined.

Source: k8s.io/apiextensions-apiserver `pkg/registry/customresourcedefinition`.
"""

from podling.controlplane.apiserver.strategies.base import new_errors
from podling.controlplane.apiserver.strategies.generic import GenericStrategy
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.kube.cel.definitions import rule_definition_errors
from podling.kube.custom import definition, establishment, schema_rules
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object


class CustomResourceDefinitionStrategy(GenericStrategy):
    """The strategy for CRD objects. Serving their kinds is the job of `custom_resources`."""

    def __init__(self, kind: Kind) -> None:
        super().__init__(kind, has_status=True)

    def default(self, obj: Object) -> None:
        definition.set_defaults(obj)

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        super().prepare_create(obj, context)
        definition.set_defaults(obj)

    def validate(self, obj: Object) -> list[FieldError]:
        return super().validate(obj) + definition.validate(obj, None, rule_definition_errors)

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        super().prepare_update(new, old, context)
        new["status"] = dict(new.get("status") or {})
        definition.set_defaults(new)

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        errors = definition.validate(new, old, rule_definition_errors)
        return new_errors(super().validate, new, old) + errors

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        errors = definition.validate(new, old)
        return super().validate_status(new, old) + [
            error for error in errors if error.field.startswith("status")
        ]

    def warnings(self, obj: Object) -> list[str]:
        return [
            f'unrecognized format "{name}"'
            for version in definition.versions(obj)
            for name in schema_rules.unknown_formats(definition.schema_of(version) or {})
        ]

    def update_warnings(self, new: Object, old: Object) -> list[str]:
        known = set(self.warnings(old))
        return [text for text in self.warnings(new) if text not in known]

    def prepare_delete(self, obj: Object, context: WriteContext) -> None:
        """Add the finalizer and Terminating condition, so the CRD stays until its objects are
        gone.
        """
        finalizers = meta.finalizers(obj)
        if establishment.FINALIZER not in finalizers:
            obj["metadata"]["finalizers"] = [*finalizers, establishment.FINALIZER]
        obj["status"] = establishment.terminating(obj, establishment.PENDING, context.now)
