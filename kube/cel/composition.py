"""Builds the syntax tree that evaluates an admission expression together with its variables.

Each of a policy's `variables` that the expression needs is bound around it as `cel.bind` would, so
it is evaluated at most once, on first use, and its value never leaves the CEL library.
"""

from collections.abc import Collection, Mapping
from typing import Final

from podling.kube.cel import syntax
from podling.kube.cel.astpb.checked_pb2 import CheckedExpr, Expr

VARIABLES: Final = "variables"
BOUND: Final = "@variable_"
"""Prefixes the name of a variable, which the library's own `@result` must not hide."""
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
            _name(running, operand if is_optional else expression, BOUND + field)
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
    for name in reversed([name for name in variables if name in needed]):
        last = max(*whole.reference_map, *(each.id for each in syntax.walk(whole.expr)), 0)
        binding = Expr(id=last + 1)
        loop = binding.comprehension_expr
        loop.iter_var, loop.accu_var = "#unused", BOUND + name
        loop.iter_range.CopyFrom(Expr(id=last + 2, list_expr=Expr.CreateList()))
        loop.loop_condition.id, loop.loop_condition.const_expr.bool_value = last + 3, False
        loop.loop_step.id, loop.loop_step.ident_expr.name = last + 4, loop.accu_var
        loop.result.CopyFrom(whole.expr)
        variable = variables[name]
        loop.accu_init.CopyFrom(variable.expr)
        for expression in syntax.walk(loop.accu_init):
            own, expression.id = expression.id, expression.id + last + 4
            if own in variable.reference_map:
                whole.reference_map[expression.id].CopyFrom(variable.reference_map[own])
        whole.expr.CopyFrom(binding)
    return whole


def _name(running: CheckedExpr, expression: Expr, name: str) -> None:
    expression.ident_expr.name = name
    running.reference_map.pop(expression.id, None)


def _is_shadowed(running: CheckedExpr, name: str) -> bool:
    loops = (each.comprehension_expr for each in syntax.walk(running.expr))
    return any(name in (loop.iter_var, loop.iter_var2, loop.accu_var) for loop in loops)
