"""Finds the schema location that each subexpression refers to, such as `self.ports[0].name`."""

from collections.abc import Mapping

from podling.kube.cel import syntax
from podling.kube.cel.astpb.checked_pb2 import CheckedExpr, Expr
from podling.kube.cel.declarations import Declared

KEY = Declared("string", 2)
"""The type of a map key, whose size is unknown."""
_NOWHERE = Declared("dyn", 0)
"""The type at the end of a path that leaves the schema."""


def find_places(
    checked: CheckedExpr, variables: Mapping[str, Declared], start: Declared | None = None
) -> dict[int, Declared]:
    """Return the declared type of each subexpression that is a path into the data, by expression
    ID.

    `start` is used as the first step of a path that does not begin at one of `variables`: another
    name, or a field or item of a call's result.
    """
    finder = _Finder(checked, start)
    finder.visit(checked.expr, variables)
    return finder.places


class _Finder:
    def __init__(self, checked: CheckedExpr, start: Declared | None) -> None:
        self._checked = checked
        self._start = start
        self.places: dict[int, Declared] = {}

    def visit(self, expression: Expr, scope: Mapping[str, Declared | None]) -> Declared | None:
        """Record and return the declared type of an expression. `scope` has the visible
        variables.
        """
        if expression.HasField("comprehension_expr"):
            self._comprehension(expression.comprehension_expr, scope)
            return None
        below = [self.visit(child, scope) for child in syntax.children(expression)]
        place = self._place(expression, below[0] if below else None, scope)
        if place is not None and place is not _NOWHERE:
            self.places[expression.id] = place
        return place

    def _place(
        self, expression: Expr, target: Declared | None, scope: Mapping[str, Declared | None]
    ) -> Declared | None:
        match expression.WhichOneof("expr_kind"):
            case "ident_expr":
                return scope.get(expression.ident_expr.name, self._start)
            case "select_expr" if not expression.select_expr.test_only:
                if target is None:
                    return self._start
                wanted = expression.select_expr.field
                fields = target.fields.values()
                return next((f.declared for f in fields if wanted in f.names), _NOWHERE)
            case "call_expr" if expression.call_expr.function == "_[_]":
                return self._item(target)
        return None

    def _item(self, container: Declared | None) -> Declared | None:
        return self._start if container is None else container.element or _NOWHERE

    def _key(self, container: Declared | None) -> Declared | None:
        if container is None:
            return self._start
        return KEY if container.kind == "map" else _NOWHERE

    def _comprehension(
        self, loop: Expr.Comprehension, scope: Mapping[str, Declared | None]
    ) -> None:
        over = self.visit(loop.iter_range, scope)
        result = self.visit(loop.accu_init, scope)
        inner = {**scope, loop.accu_var: result}
        is_list = self._checked.type_map[loop.iter_range.id].HasField("list_type")
        item, key = self._item(over), self._key(over)
        if loop.iter_var2:
            inner |= {loop.iter_var: key, loop.iter_var2: item}
        else:
            inner[loop.iter_var] = item if is_list else key
        self.visit(loop.loop_condition, inner)
        self.visit(loop.loop_step, inner)
        self.visit(loop.result, {**scope, loop.accu_var: result})
