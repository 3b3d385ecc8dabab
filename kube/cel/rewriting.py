"""Rewrites an expression before evaluation, to work around what the CEL library cannot do."""

from collections.abc import Collection, Mapping, Sequence

from podling.kube.cel import identifiers, new_expressions, syntax
from podling.kube.cel.astpb.checked_pb2 import CheckedExpr, Constant, Expr
from podling.kube.cel.declarations import Declared
from podling.kube.cel.functions import conversions, stand_ins, string_format, unordered_lists

_UNORDERED = {
    "_==_": unordered_lists.EQUAL, "_!=_": unordered_lists.DIFFERENT, "_+_": unordered_lists.MERGE,
}  # fmt: skip
_UNWRAPPING = frozenset(function.name for function in stand_ins.UNWRAPPING)


def rewrite(
    checked: CheckedExpr, places: Mapping[int, Declared],
    optional_functions: Collection[str], optional_variables: Collection[str],
    renamed: Mapping[str, str], *, lists_result: bool = True,
) -> CheckedExpr:  # fmt: skip
    """Return the expression in the form that is evaluated.

    * Our variables and functions cannot hold an optional, so they hold a list of zero or one items
      and are read as its first item: `x` becomes `x[?0]`.
    * Lists of type set and map compare regardless of order, and `+` merges them.
    * Conversions and `format` behave as in Go. A call that is refused in a new expression is left
      to the library, so that a stored expression keeps its meaning.
    * `unwrapOpt()` becomes a loop.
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
        elif function in _UNWRAPPING:
            _unwrap(running, expression)
        elif overloads := running.reference_map[expression.id].overload_id if function else ():
            expression.call_expr.function = renamed.get(overloads[0], function)
            _as_in_go(running, expression, overloads)
    if lists_result and _is_optional(running):
        result = Expr(id=_unused(running))
        result.list_expr.elements.append(running.expr)
        result.list_expr.optional_indices.append(0)
        running.expr.CopyFrom(result)
    return running


def _as_in_go(running: CheckedExpr, expression: Expr, overloads: Sequence[str]) -> None:
    call = expression.call_expr
    if call.function == "format":
        if not new_expressions.format_problem(running, expression):
            call.function = string_format.NAME
    elif call.function == stand_ins.SUBSTRING:
        _pass_through(running, expression, "string")
    elif call.function in conversions.READ:
        reads_string = any(name.startswith("string_to_") for name in overloads)
        if reads_string and not new_expressions.has_bad_constant(expression):
            _pass_through(running, call.args[0], conversions.READ[call.function])
    elif len(overloads) == 1 and overloads[0] in conversions.SHOWN:
        _pass_through(running, expression, conversions.SHOW)


def _pass_through(running: CheckedExpr, expression: Expr, function: str) -> None:
    """Make an expression the argument of a function."""
    expression.CopyFrom(_call(running, function, expression))


def _call(running: CheckedExpr, function: str, *arguments: Expr) -> Expr:
    call = Expr(id=_unused(running), call_expr=Expr.Call(function=function, args=arguments))
    running.reference_map[call.id].overload_id.append(function)
    return call


def _unwrap(running: CheckedExpr, expression: Expr) -> None:
    """Replace a call with a loop that appends `[?item]` to its result for each item."""
    (optionals,) = syntax.children(expression)

    def name(text: str) -> Expr:
        return Expr(id=_unused(running), ident_expr=Expr.Ident(name=text))

    one = Expr.CreateList(elements=[name("@item")], optional_indices=[0])
    loop = Expr.Comprehension(
        iter_var="@item",
        iter_range=optionals,
        accu_var="@values",
        accu_init=Expr(id=_unused(running), list_expr=Expr.CreateList()),
        loop_condition=Expr(id=_unused(running), const_expr=Constant(bool_value=True)),
        loop_step=_call(running, "_+_", name("@values"), Expr(id=_unused(running), list_expr=one)),
        result=name("@values"),
    )
    expression.comprehension_expr.CopyFrom(loop)
    running.reference_map[expression.id].Clear()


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
