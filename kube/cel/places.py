"""Which data each part of an expression refers to: `self.ports[0].name` is a place in a schema."""

from collections.abc import Mapping

from podling.kube.cel import syntax
from podling.kube.cel.astpb.checked_pb2 import CheckedExpr, Expr
from podling.kube.cel.declarations import Declared

KEY = Declared("string", 2)
"""A key of a map; nothing is known of its size."""
_NOWHERE = Declared("dyn", 0)
"""Where a path ends that leaves the schema."""


def find_places(
    checked: CheckedExpr, variables: Mapping[str, Declared], start: Declared | None = None
) -> dict[int, Declared]:
    """Declared types by the id of an expression, for those that only lead somewhere.

    `start` stands for the first step of a path that begins at none of the variables: another name,
    or a field or item of what a call returns.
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
        """`scope` has the variables that can be named here."""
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
