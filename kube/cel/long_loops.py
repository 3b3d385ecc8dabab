"""Evaluates loops that exceed the CEL library's iteration limit by running them in parts.

The library stops an evaluation after 10,000 iterations, including inner loops, and the limit cannot
be changed. Upstream allows more, so that `self.all(x, self.exists_one(y, x == y))` works on several
hundred items. Here a long loop runs on one slice of its list at a time, each continuing from the
previous result. The number of parts is limited, so that every expression ends soon.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from podling.kube.cel import syntax
from podling.kube.cel.astpb.checked_pb2 import CheckedExpr, Expr
from podling.kube.cel.errors import COST_EXCEEDED, CelEvaluationError, CelIterationLimit

PARTS_MAX: Final = 64
_RANGE: Final = "@range"
_SO_FAR: Final = "@so_far"

Scope = Mapping[str, Any]


class LongLoops:
    """One evaluation of an expression whose loops are run in parts."""

    def __init__(
        self, running: CheckedExpr,
        prepare: Callable[[bytes], Any], evaluate: Callable[[Any, Scope], Any],
    ) -> None:  # fmt: skip
        """`prepare` and `evaluate` are the library's methods, used to run one part of the
        expression.
        """
        self._running = running
        self._prepare = prepare
        self._evaluate = evaluate
        self.parts = 0
        """The number of parts that were evaluated so far."""

    def run(self, scope: Scope) -> Any:
        """Evaluate the expression with these variables. Raises CelEvaluationError."""
        return self._in_parts(self._running.expr, scope)

    def _value(self, expression: Expr, scope: Scope) -> Any:
        """Evaluate a subexpression in one call if the library allows it, and otherwise in parts."""
        try:
            return self._at_once(self._program(expression), scope)
        except CelIterationLimit:
            return self._in_parts(expression, scope)

    def _program(self, expression: Expr) -> Any:
        whole = CheckedExpr(expr=expression)
        whole.reference_map.MergeFrom(self._running.reference_map)
        whole.type_map.MergeFrom(self._running.type_map)
        return self._prepare(syntax.serialize(whole))

    def _at_once(self, prepared: Any, scope: Scope) -> Any:
        self.parts += 1
        if self.parts > PARTS_MAX:
            raise CelEvaluationError(COST_EXCEEDED)
        return self._evaluate(prepared, scope)

    def _in_parts(self, expression: Expr, scope: Scope) -> Any:
        if expression.HasField("comprehension_expr"):
            return self._loop(expression.comprehension_expr, scope)
        call = expression.call_expr
        match call.function:
            case "_&&_" | "_||_":
                decisive = call.function == "_||_"
                if self._value(call.args[0], scope) is decisive:
                    return decisive
                return self._value(call.args[1], scope)
            case "_?_:_":
                chosen = call.args[1 if self._value(call.args[0], scope) else 2]
                return self._value(chosen, scope)
        return self._loops_first(expression, scope)

    def _loops_first(self, expression: Expr, scope: Scope) -> Any:
        """Evaluate each operand that contains a loop into a variable, then evaluate the loop-free
        rest.
        """
        rest = Expr()
        rest.CopyFrom(expression)
        named = dict(scope)
        for child in filter(_loops, syntax.children(rest)):
            name = f"@{child.id}"
            named[name] = self._value(child, scope)
            child.CopyFrom(Expr(id=-child.id, ident_expr=Expr.Ident(name=name)))
        return self._at_once(self._program(rest), named)

    def _loop(self, loop: Expr.Comprehension, scope: Scope) -> Any:
        over = self._value(loop.iter_range, scope)
        if loop.iter_var2 and isinstance(over, list):
            # The index would restart at 0 with each part.
            raise CelEvaluationError(COST_EXCEEDED)
        result = self._value(loop.accu_init, scope)
        items = list(over.items()) if isinstance(over, dict) else over
        part = self._program(_continued(loop))
        start, size = 0, max(1, len(items) // 2)
        while start < len(items):
            some: Any = items[start : start + size]
            some = dict(some) if isinstance(over, dict) else some
            try:
                result = self._at_once(part, {**scope, _RANGE: some, _SO_FAR: result})
            except CelIterationLimit:
                size = max(1, size // 2)
            else:
                start += size
        return self._value(loop.result, {**scope, loop.accu_var: result})


def _continued(loop: Expr.Comprehension) -> Expr:
    """Return a copy of the loop that runs over a slice of its range and starts from the result so
    far.
    """
    part = Expr()
    part.comprehension_expr.CopyFrom(loop)
    # Use IDs that refer to nothing. Otherwise they would refer to the replaced expressions.
    part.comprehension_expr.iter_range.CopyFrom(Expr(id=-1, ident_expr=Expr.Ident(name=_RANGE)))
    part.comprehension_expr.accu_init.CopyFrom(Expr(id=-2, ident_expr=Expr.Ident(name=_SO_FAR)))
    part.comprehension_expr.result.ident_expr.name = loop.accu_var
    return part


def _loops(expression: Expr) -> bool:
    return any(each.HasField("comprehension_expr") for each in syntax.walk(expression))
