"""Validates a custom resource against its schema, in upstream's order, excluding CEL rules.

The rules of `x-kubernetes-validations` run afterward, in `podling.kube.cel.rules`.
"""

from podling.kube.custom import embedded, list_types, values
from podling.kube.custom.structural import Structural
from podling.kube.objects.field_errors import FieldError
from podling.kube.objects.meta import Object


def validate(node: Structural, obj: Object, old: Object | None = None) -> list[FieldError]:
    """Return the errors of a new object, or of an update of `old`. Unchanged parts may stay
    invalid.

    Both objects must be pruned, defaulted and in the schema's version. The object's own metadata is
    validated elsewhere, as for every kind.
    """
    errors = values.validate(node, obj, old)
    errors += embedded.violations(node, obj)
    if old is None or next(list_types.duplicates(node, old), None) is None:
        errors += list_types.duplicates(node, obj)
    return errors


def validate_status(node: Structural, obj: Object, old: Object) -> list[FieldError]:
    """Return the errors of an update of the `status` subresource, which validates only status
    values.
    """
    errors: list[FieldError] = []
    status = node.child("status")
    if status is not None and "status" in obj:
        errors = values.validate(status, obj["status"], old.get("status"), "status")
    if next(list_types.duplicates(node, old), None) is None:
        errors += list_types.duplicates(node, obj)
    return errors
