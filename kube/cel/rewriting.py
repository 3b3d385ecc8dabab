"""Rewrites an expression before evaluation, to work around what the CEL library cannot do."""

from collections.abc import Collection, Mapping

from podling.kube.cel import identifiers, syntax
from podling.kube.cel.astpb.checked_pb2 import CheckedExpr, Expr
from podling.kube.cel.declarations import Declared
from podling.kube.cel.functions import unordered_lists

_UNORDERED = {
    "_==_": unordered_lists.EQUAL, "_!=_": unordered_lists.DIFFERENT, "_+_": unordered_lists.MERGE,
}  # fmt: skip


def rewrite(
    checked: CheckedExpr, places: Mapping[int, Declared],
    optional_functions: Collection[str], optional_variables: Collection[str],
    renamed: Mapping[str, str], *, lists_result: bool = True,
) -> CheckedExpr:  # fmt: skip
    """Return the expression in the form that is evaluated.

    * Our variables and functions cannot hold an optional, so they hold a list of zero or one items
      and are read as its first item: `x` becomes `x[?0]`.
    * Lists of type set and map compare regardless of order, and `+` merges them.
    * `renamed` maps single overloads to the functions that replace them.
    * With `lists_result`, an optional result becomes a list of zero or one items.
    """
    running = CheckedExpr()
    running.CopyFrom(checked)
    for expression in reversed(
        list(syntax.walk(running.expr))
    ):  # copies are taken of what is below
        function = expression.call_expr.function
        if function in optional_functions or expression.ident_expr.name in optional_variables:
            _read_first(running, expression)
        elif function in _UNORDERED:
            _compare_unordered(running, expression, places)
        elif overloads := running.reference_map[expression.id].overload_id if function else ():
            expression.call_expr.function = renamed.get(overloads[0], function)
    if lists_result and _is_optional(running):
        result = Expr(id=_unused(running))
        result.list_expr.elements.append(running.expr)
        result.list_expr.optional_indices.append(0)
        running.expr.CopyFrom(result)
    return running


def _is_optional(checked: CheckedExpr) -> bool:
    """Whether the result is an optional. It is then evaluated as `[?x]`, a list of zero or one
    items.
    """
    result = checked.type_map[checked.expr.id]
    return result.abstract_type.name == "optional_type"


def _read_first(running: CheckedExpr, expression: Expr) -> None:
    original = Expr()
    original.CopyFrom(expression)
    original.id = _unused(running)
    running.reference_map[original.id].CopyFrom(running.reference_map[expression.id])
    first = Expr(id=_unused(running))
    first.const_expr.int64_value = 0
    expression.call_expr.Clear()
    expression.call_expr.function = "_[?_]"
    expression.call_expr.args.extend([original, first])
    running.reference_map[expression.id].Clear()
    running.reference_map[expression.id].overload_id.append("list_optindex_optional_int")


def _compare_unordered(
    running: CheckedExpr, expression: Expr, places: Mapping[int, Declared]
) -> None:
    call = expression.call_expr
    known = (places.get(argument.id) for argument in call.args)
    unordered = next((place for place in known if place and place.keys is not None), None)
    if unordered is None or unordered.keys is None:
        return
    keys = Expr(id=_unused(running))
    names = (identifiers.escape(key) or key for key in unordered.keys)
    keys.const_expr.string_value = unordered_lists.SEPARATOR.join(names)
    call.function = _UNORDERED[call.function]
    call.args.append(keys)


def _unused(running: CheckedExpr) -> int:
    """Return an unused expression ID, and reserve it by looking it up in the reference map."""
    fresh = max(running.reference_map, default=0) + max(running.type_map, default=0) + 1
    _ = running.reference_map[fresh]
    return fresh
