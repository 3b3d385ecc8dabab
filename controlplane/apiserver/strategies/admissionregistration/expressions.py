"""CEL expressions in webhook configurations and admission policies."""

from podling.kube.cel.admission import Environment
from podling.kube.cel.errors import CelCompileError, CelUnavailable
from podling.kube.objects.errors import FieldError

_LOOSELY_TYPED = frozenset({"namespaceObject", "request", "variables"})
"""The inputs of which a part may be `dyn` here, although kube-apiserver knows its type."""


def expression(
    environment: Environment,
    results: tuple[str, ...],
    written: str,
    path: str,
    *,
    with_authorizer: bool = True,
) -> list[FieldError]:
    """Validate that an expression compiles and, if there are `results`, has one of those types."""
    try:
        compiled = environment.compile(written.strip(), with_authorizer=with_authorizer)
    except CelCompileError as error:
        return [FieldError.invalid(path, written, f"compilation failed: {error}")]
    except CelUnavailable as error:
        return [FieldError.invalid(path, written, str(error))]
    found = compiled.result
    if not results or found in results or (found == "dyn" and compiled.reads & _LOOSELY_TYPED):
        return []
    wanted = results[0] if len(results) == 1 else f"one of [{' '.join(results)}]"
    wanted = wanted.replace("null", "null_type")
    return [FieldError.invalid(path, written, f"must evaluate to {wanted} but got {found}")]


def variable(environment: Environment, name: str, written: str, path: str) -> list[FieldError]:
    """Validate a policy's variable, and define it for the expressions after it."""
    try:
        error = environment.define(name, written.strip())
    except CelUnavailable as missing:
        return [FieldError.invalid(path, written, str(missing))]
    return [FieldError.invalid(path, written, f"compilation failed: {error}")] if error else []
