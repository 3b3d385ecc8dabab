"""Refuses in a new expression what Kubernetes refuses and the CEL library accepts.

Earlier releases stored such expressions, and they must stay in force. So these checks are made when
an object is validated, not when its expressions are compiled for use.
"""

import re
from collections.abc import Iterator

from podling.kube.cel import identifiers, literals, syntax, withheld
from podling.kube.cel.astpb.checked_pb2 import CheckedExpr, Expr
from podling.kube.cel.errors import CelCompileError
from podling.kube.cel.functions import conversions, string_format
from podling.kube.cel.literals import Problem

_UNTYPED_INPUTS = ("object", "oldObject", "params", "self", "oldSelf")
"""The inputs in which whatever is `dyn` here is also `dyn` in Kubernetes."""
_TOKENS = re.compile(
    r"""//[^\n]* | `
    | [rR][bB]? ('{3}|"{3}|'|") .*? (?:\1|\Z)
    | ('{3}|"{3}|'|") (?:\\.?+|[^\\])*? (?:\2|\Z)""",
    re.VERBOSE | re.DOTALL,
)
"""Matches comments and strings, closed or not, and the backticks outside them."""
_NO_MACRO = "this version of Kubernetes has no comprehensions with two variables"
_ANY_BYTE = re.compile(r"(?<!\\)(?:\\\\)*\\C")
"""Matches an escape that RE2 has and Go's regexp lacks."""


def check(source: str, checked: CheckedExpr, *, mixed: bool = False) -> None:
    """Raise CelCompileError if Kubernetes would not compile a type-checked expression.

    `mixed` allows literals whose items differ in type.
    """
    for token in _TOKENS.finditer(source) if "`" in source else ():
        if token[0] == "`":
            raise CelCompileError(literals.show(source, token.start(), "unsupported syntax: '`'"))
    expressions = list(syntax.walk(checked.expr))
    problems = [problem for each in expressions for problem in _call_problems(checked, each)]
    if not mixed:
        problems += literals.mixtures(checked, checked.expr, _is_surely_dyn)
    if problems:
        raise CelCompileError(literals.show_all(source, checked, problems))
    for expression in expressions:
        if has_bad_constant(expression):
            failure = conversions.failure(expression.call_expr.function)
            raise CelCompileError(f"program instantiation failed: {failure}")


def check_fields(source: str, checked: CheckedExpr) -> None:
    """Raise CelCompileError if a CRD's rule names a field by a word that its version reserves."""
    if withheld.includes(withheld.RESERVED_FIELDS) and (found := [*_reserved_fields(checked)]):
        raise CelCompileError(literals.show_all(source, checked, found))


def _reserved_fields(checked: CheckedExpr) -> Iterator[Problem]:
    for expression in syntax.walk(checked.expr):
        operand, field = expression.select_expr.operand, expression.select_expr.field
        if expression.call_expr.function == "_?._":
            operand, name = expression.call_expr.args
            field = name.const_expr.string_value
        if field not in identifiers.RESERVED or (type_ := checked.type_map.get(operand.id)) is None:
            continue
        # The keys of a map may be any word. The abstract type is that of an optional.
        if any(each.message_type for each in (type_, *type_.abstract_type.parameter_types)):
            yield expression.id, f"undefined field '{field}'"


def _call_problems(checked: CheckedExpr, expression: Expr) -> Iterator[Problem]:
    call = expression.call_expr
    function = withheld.TWO_VARIABLES if expression.comprehension_expr.iter_var2 else call.function
    if withheld.includes(function):
        text = f"undeclared reference to '{function}' (in container '')"
        yield expression.id, _NO_MACRO if function == withheld.TWO_VARIABLES else text
    elif _is_undeclared_type(name := expression.ident_expr.name):
        yield expression.id, f"undeclared reference to '{name.partition('.')[0]}' (in container '')"
    elif call.function.startswith("math."):
        yield expression.id, "undeclared reference to 'math' (in container '')"
    elif call.function == "reverse" and _type(checked, call.target) == "string":
        yield expression.id, "found no matching overload for 'reverse' applied to 'string.()'"
    elif call.function in ("timestamp", "duration") and has_bad_constant(expression):
        yield call.args[0].id, f"invalid {call.function} argument"
    elif call.function == "matches" and _ANY_BYTE.search(call.args[-1].const_expr.string_value):
        yield call.args[-1].id, "invalid matches argument"
    elif problem := format_problem(checked, expression):
        yield problem


def _is_undeclared_type(name: str) -> bool:
    """Return whether a rule cannot name this library type. It can name only those of addresses."""
    return name.startswith("kubernetes.") or (name.startswith("net.") and withheld.includes(name))


def has_bad_constant(expression: Expr) -> bool:
    """Whether an expression converts a constant string that Go cannot read."""
    call = expression.call_expr
    if call.function not in conversions.READ:
        return False
    argument = call.args[0]
    while argument.call_expr.function == "dyn":
        argument = argument.call_expr.args[0]
    constant = argument.const_expr
    return (
        constant.HasField("string_value")
        and conversions.respelled(call.function, constant.string_value) is None
    )


def format_problem(checked: CheckedExpr, expression: Expr) -> Problem | None:
    """Return the mistake in a call of `format` on a constant string with a list literal, if any."""
    call = expression.call_expr
    if call.function != "format" or not call.target.HasField("const_expr"):
        return None
    if not call.args[0].HasField("list_expr"):
        return None
    arguments = call.args[0].list_expr.elements
    try:
        pieces = list(string_format.pieces(call.target.const_expr.string_value, len(arguments)))
    except ValueError as error:
        return expression.id, str(error)
    clauses = [piece for piece in pieces if not isinstance(piece, str)]
    for clause, argument in zip(clauses, arguments, strict=False):
        for part in _formatted_parts(argument):
            name = _type(checked, part).partition("(")[0]
            if name != "dyn" and (refusal := clause.refusal(name)):
                return part.id, refusal
    if len(clauses) < len(arguments):
        counts = f"expected {len(clauses)}, got {len(arguments)}"
        return expression.id, f"too many arguments supplied to string.format ({counts})"
    return None


def _formatted_parts(argument: Expr) -> Iterator[Expr]:
    """Yield an argument of `format` and, if it is a list or map literal, everything in it."""
    yield argument
    if argument.HasField("list_expr") or argument.HasField("struct_expr"):
        for child in syntax.children(argument):
            yield from _formatted_parts(child)


def _is_surely_dyn(expression: Expr) -> bool:
    """Whether an expression of type `dyn` has that type for Kubernetes' type checker too."""
    call = expression.call_expr
    if expression.HasField("select_expr"):
        return _is_surely_dyn(expression.select_expr.operand)
    if call.function == "_[_]":
        return _is_surely_dyn(call.args[0])
    return call.function == "dyn" or expression.ident_expr.name in _UNTYPED_INPUTS


def _type(checked: CheckedExpr, expression: Expr) -> str:
    return syntax.type_name(checked.type_map.get(expression.id))
