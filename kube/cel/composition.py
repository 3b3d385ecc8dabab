"""Builds the syntax tree that evaluates an admission expression together with its variables.

Each of a policy's `variables` that the expression needs is bound in a `cel.@block` around it, so
it is evaluated at most once, on first use, and its value never leaves the CEL library.
"""

from collections.abc import Collection, Mapping
from typing import Final

from podling.kube.cel import syntax
from podling.kube.cel.astpb.checked_pb2 import CheckedExpr, Expr

VARIABLES: Final = "variables"
_SELECTED: Final = "@variable_"
"""Prefixes the name of a variable until it has its place in a block."""
_BLOCK: Final = "cel.@block"
_INDEX: Final = "@index"
NULLABLE: Final = ("object", "oldObject", "params", "namespaceObject")
"""The inputs that may be null. cel-go finds no fields in null, where the CEL library fails."""
FOR_FIELDS: Final = "@fields_of_"
"""Prefixes the name of a nullable input that is an empty map in place of null."""


def resolve_inputs(running: CheckedExpr) -> set[str]:
    """Point field selections at variables and nullable inputs; return the variables selected."""
    selected = set()
    for expression in list(syntax.walk(running.expr)):
        call, select = expression.call_expr, expression.select_expr
        is_optional = call.function == "_?._"
        operand = call.args[0] if is_optional else select.operand
        name = operand.ident_expr.name
        if name in NULLABLE and not _is_shadowed(running, name):
            _name(running, operand, FOR_FIELDS + name)
        elif name == VARIABLES and select.test_only:
            expression.const_expr.bool_value = True
        elif name == VARIABLES:
            field = call.args[1].const_expr.string_value if is_optional else select.field
            selected.add(field)
            _name(running, operand if is_optional else expression, _SELECTED + field)
            if is_optional:
                call.function = "optional.of"
                del call.args[1]
                running.reference_map.pop(expression.id, None)
    return selected


def compose(
    running: CheckedExpr, variables: Mapping[str, CheckedExpr], needed: Collection[str]
) -> CheckedExpr:
    """Return `running` with the `needed` ones of `variables` bound around it, in their order."""
    whole = CheckedExpr()
    whole.CopyFrom(running)
    if not needed:
        return whole
    last = max(*whole.reference_map, *(each.id for each in syntax.walk(whole.expr)), 0)
    block = whole.expr.call_expr
    block.Clear()
    whole.expr.id, block.function = last + 1, _BLOCK
    values = block.args.add(id=last + 2).list_expr.elements
    block.args.add().CopyFrom(running.expr)
    last += 2
    names: dict[str, str] = {}
    for index, (name, variable) in enumerate(variables.items()):
        value = values.add()
        if name not in needed:  # It keeps its place, so that a name means the same in all blocks.
            last += 1
            value.id, value.const_expr.bool_value = last, False
            continue
        value.CopyFrom(variable.expr)
        for expression in syntax.walk(value):
            last += 1
            own, expression.id = expression.id, last
            if own in variable.reference_map:
                whole.reference_map[last].CopyFrom(variable.reference_map[own])
        _rename(value, names)
        names[_SELECTED + name] = f"{_INDEX}{index}"
    _rename(block.args[1], names)
    return whole


def decompose(running: CheckedExpr) -> tuple[dict[str, Expr], Expr]:
    """Return the variables that `compose` has bound, by their names there, and the expression."""
    block = running.expr.call_expr
    if block.function != _BLOCK:
        return {}, running.expr
    values = enumerate(block.args[0].list_expr.elements)
    return {f"{_INDEX}{index}": value for index, value in values}, block.args[1]


def _rename(tree: Expr, names: Mapping[str, str]) -> None:
    for expression in syntax.walk(tree):
        if name := names.get(expression.ident_expr.name):
            expression.ident_expr.name = name


def _name(running: CheckedExpr, expression: Expr, name: str) -> None:
    expression.ident_expr.name = name
    running.reference_map.pop(expression.id, None)


def _is_shadowed(running: CheckedExpr, name: str) -> bool:
    loops = (each.comprehension_expr for each in syntax.walk(running.expr))
    return any(name in (loop.iter_var, loop.iter_var2, loop.accu_var) for loop in loops)
