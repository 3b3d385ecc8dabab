"""CEL expressions in webhook configurations and admission policies."""

from podling.kube.cel.errors import CelCompileError, CelUnavailable
from podling.kube.cel.program import compile_rule
from podling.kube.objects.errors import FieldError

_VARIABLES = {
    "object": "dyn",
    "oldObject": "dyn",
    "request": "dyn",
    "namespaceObject": "dyn",
    "authorizer": "kubernetes.authorization.Authorizer",
    "authorizer.requestResource": "kubernetes.authorization.ResourceCheck",
}


def expression(
    written: str,
    path: str,
    results: tuple[str, ...],
    *,
    has_params: bool = False,
    has_variables: bool = False,
) -> list[FieldError]:
    """Validate that a CEL expression about an admission request has one of the types `results`.

    On platforms without a build of the CEL library, expressions are not checked in advance.
    """
    known = dict(_VARIABLES)
    if has_params:
        known["params"] = "dyn"
    if has_variables:
        known["variables"] = "dyn"
    try:
        found = compile_rule(written.strip(), known).result
    except CelCompileError as error:
        return [FieldError.invalid(path, written, f"compilation failed: {error}")]
    except CelUnavailable:
        return []
    if found in (*results, "dyn", "any"):
        return []
    wanted = results[0] if len(results) == 1 else f"one of [{' '.join(results)}]"
    return [FieldError.invalid(path, written, f"must evaluate to {wanted} but got {found}")]


def syntax(written: str, path: str) -> list[FieldError]:
    """Validate only the syntax of a CEL expression that builds objects of unknown types."""
    errors = expression(written, path, ("dyn",), has_params=True, has_variables=True)
    return [error for error in errors if "Syntax error" in error.message]
