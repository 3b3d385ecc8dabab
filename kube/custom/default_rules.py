"""Checks that the defaults in a CRD schema are valid and have no fields that would be pruned."""

import copy
from collections.abc import Iterator

from podling.kube.custom import embedded, pruning, values
from podling.kube.custom.structural import OpenApi, compile_schema
from podling.kube.objects.field_errors import FieldError


def violations(schema: OpenApi, path: str, in_metadata: bool = False) -> Iterator[FieldError]:
    """Yield the errors of every default in a structural schema. CEL rules are not applied to
    them. The metadata of an embedded object is pruned only when a default is used.
    """
    default = schema.get("default")
    if default is not None:
        where, node = f"{path}.default", compile_schema(schema)
        if not in_metadata and pruning.prune_value(node, copy.deepcopy(default)):
            yield FieldError.invalid(where, default, "must not have unknown fields")
        errors = list(embedded.violations(node, default, where))
        yield from errors or values.validate(node, default, field=where)
    if schema.get("items") is not None:
        yield from violations(schema["items"], f"{path}.items", in_metadata)
    for name, one in (schema.get("properties") or {}).items():
        is_metadata = name == "metadata" and bool(schema.get("x-kubernetes-embedded-resource"))
        yield from violations(one, f"{path}.properties[{name}]", in_metadata or is_metadata)
