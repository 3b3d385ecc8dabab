"""Evaluates loops that exceed the CEL library's iteration limit by running them in parts.

The library stops an evaluation after 10,000 iterations, including inner loops, and the limit cannot
be changed. Upstream allows more, so that `self.all(x, self.exists_one(y, x == y))` works on several
hundred items. Here a long loop runs on one slice of its list at a time, each continuing from the
previous result. The number of parts is limited, so that every expression ends soon.

The library also frees no memory during an evaluation, so one that takes much runs in parts too.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final

from podling.kube.cel import composition, metering, syntax
from podling.kube.cel.astpb.checked_pb2 import CheckedExpr, Expr
from podling.kube.cel.errors import COST_EXCEEDED, CelEvaluationError, CelIterationLimit
from podling.kube.cel.functions import stand_ins

PARTS_MAX: Final = 256
_RANGE: Final = "@range"
_SO_FAR: Final = "@so_far"
_START: Final = "@start"
_KNOWN: Final = "@known"
_ERROR: Final = "@error"
_BLOCK: Final = 32
_DECISIVE: Final = {"_&&_": False, "_||_": True}
"""The result that ends `all` or `exists`, and hides the errors of other items."""

Scope = Mapping[str, Any]


class LongLoops:
    """One evaluation of an expression whose loops are run in parts."""

    def __init__(
        self, running: CheckedExpr,
        prepare: Callable[[bytes], Any], evaluate: Callable[[Any, Scope], Any],
        evaluate_whole: Callable[[Scope], Any] | None = None,
    ) -> None:  # fmt: skip
        """`prepare` and `evaluate` are the library's methods, used to run one part of the
        expression. `evaluate_whole` is tried if the parts fail, because they hand their values over
        through Python, which has no optionals or unsigned integers.
        """
        self._evaluate_whole = evaluate_whole
        self._running = CheckedExpr()
        self._running.CopyFrom(running)
        self._variables, self._expression = composition.decompose(self._running)
        self._found: dict[str, Any] = {}
        """What is known of the variables of a policy."""
        self._inputs: Scope = {}
        self._defer_variables()
        self._prepare = prepare
        self._evaluate = evaluate
        self.parts = 0
        """The number of parts that were evaluated so far."""

    def run(self, scope: Scope) -> Any:
        """Evaluate the expression with these variables. Raises CelEvaluationError."""
        self._inputs = scope
        try:
            return (self._value if self._variables else self._in_parts)(self._expression, scope)
        except CelEvaluationError as error:
            if self._evaluate_whole and str(error) != COST_EXCEEDED:
                with suppress(CelIterationLimit):
                    return self._evaluate_whole(scope)
            raise

    def _defer_variables(self) -> None:
        """Make each use of a variable ask for it, so that one without a use is never evaluated."""
        new = syntax.Builder(self._running)
        for use in list(syntax.walk(self._running.expr)):
            if (name := use.ident_expr.name) not in self._variables:
                continue
            if _selects_optional(self._variables[name]):  # No part can hand an optional over.
                use.CopyFrom(self._variables[name])
                continue
            ask = new.call(metering.NEED, name, new.name(_ERROR + name))
            use.CopyFrom(new.call("_?_:_", new.name(_KNOWN + name), new.name(name), ask))
            self._found |= {_KNOWN + name: False, _ERROR + name: ""}

    def _find(self, name: str) -> None:
        """Evaluate a variable. If it fails, each of its uses does."""
        try:
            self._found[name] = self._value(self._variables[name], self._inputs)
            self._found[_KNOWN + name] = True
        except CelEvaluationError as error:
            self._found[_ERROR + name] = str(error) or "no value"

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
        while True:
            try:
                return self._evaluate(prepared, {**self._found, **scope})
            except metering.VariableNeeded as needed:
                name = needed.args[0]
            self._find(name)

    def _in_parts(self, expression: Expr, scope: Scope) -> Any:
        if expression.HasField("comprehension_expr"):
            return self._loop(expression.comprehension_expr, scope)
        call = expression.call_expr
        match call.function:
            case "_&&_" | "_||_":
                return self._either(call, scope)
            case "_?_:_":
                chosen = call.args[1 if self._value(call.args[0], scope) else 2]
                return self._value(chosen, scope)
        return self._loops_first(expression, scope)

    def _either(self, call: Expr.Call, scope: Scope) -> Any:
        """Evaluate `&&` or `||`, where an operand that decides hides the error of the other."""
        decisive = call.function == "_||_"
        try:
            if self._value(call.args[0], scope) is decisive:
                return decisive
        except CelEvaluationError:
            with suppress(CelEvaluationError):
                if self._value(call.args[1], scope) is decisive:
                    return decisive
            raise
        return self._value(call.args[1], scope)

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
        result = self._value(loop.accu_init, scope)
        items = list(over.items()) if isinstance(over, dict) else over
        rest = _continued(loop)
        if loop.iter_var2 and isinstance(over, list):
            step = rest.comprehension_expr.loop_step
            _continue_index(syntax.Builder(self._running), step, loop.iter_var)
        part = self._program(rest)
        decisive, failure = _DECISIVE.get(loop.loop_step.call_expr.function), None
        start, size = 0, max(1, len(items) // 2)
        while start < len(items) and (decisive is None or result is not decisive):
            some: Any = items[start : start + size]
            some = dict(some) if isinstance(over, dict) else some
            given = {**scope, _RANGE: some, _SO_FAR: result, _START: start}
            try:
                try:
                    result = self._at_once(part, given)
                except CelIterationLimit:
                    if size > 1:
                        size //= 2
                        continue
                    result = self._step(loop, some, start, {**scope, loop.accu_var: result})
            except CelEvaluationError as error:
                if decisive is None or str(error) == COST_EXCEEDED:
                    raise
                failure = failure or str(error)
            start += size
        if failure and result is not decisive:
            raise CelEvaluationError(failure)
        return self._value(loop.result, {**scope, loop.accu_var: result})

    def _step(self, loop: Expr.Comprehension, one: Any, index: int, scope: Scope) -> Any:
        """Run a loop's step for a list or map of one item, which is too long by itself."""
        if loop.iter_var2 and isinstance(one, list):
            one = {index: one[0]}
        (item,) = one
        second = {loop.iter_var2: one[item]} if loop.iter_var2 else {}
        return self._in_parts(loop.loop_step, {**scope, loop.iter_var: item, **second})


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


def _continue_index(new: syntax.Builder, expression: Expr, index: str) -> None:
    """Make the uses of a loop's index in an expression count from the start of the whole list."""
    loop = expression.comprehension_expr
    if expression.ident_expr.name == index:
        expression.CopyFrom(new.call("_+_", expression, new.name(_START)))
    elif index in (loop.iter_var, loop.iter_var2, loop.accu_var):  # This loop hides the index.
        _continue_index(new, loop.iter_range, index)
        _continue_index(new, loop.accu_init, index)
    else:
        for child in syntax.children(expression):
            _continue_index(new, child, index)


def _selects_optional(expression: Expr) -> bool:
    """Whether an expression has the form `a.?b`, `a[?b]` or `a.?b.c`."""
    while expression.HasField("select_expr"):
        expression = expression.select_expr.operand
    return expression.call_expr.function in ("_?._", "_[?_]")


def _loops(expression: Expr) -> bool:
    return any(each.HasField("comprehension_expr") for each in syntax.walk(expression))


def collect_in_blocks(running: CheckedExpr) -> None:
    """Rewrite the loops that build a list or a map, such as `map` and `filter`, to copy less.

    Each step would copy the result so far. Instead, it extends the second of `[blocks, last]`.
    """
    new = syntax.Builder(running)
    for expression in reversed(
        list(syntax.walk(running.expr))
    ):  # copies are taken of what is below
        loop = expression.comprehension_expr
        if (step := metering.collecting_step(loop)) is not None:
            _collect_in_blocks(new, loop, step)


def _collect_in_blocks(new: syntax.Builder, loop: Expr.Comprehension, step: Expr) -> None:
    def part(index: int) -> Expr:
        return new.call("_[_]", new.name(loop.accu_var), index)

    def all_blocks() -> Expr:
        return new.call("_+_", part(0), new.list_of(part(1)))

    def if_full(then: Expr, otherwise: Expr) -> Expr:
        is_full = new.call("_>=_", new.call("size", part(1)), _BLOCK)
        return new.call("_?_:_", is_full, then, otherwise)

    start, added = loop.accu_init, step.call_expr.args[-1]
    result = new.call("flatten", target=all_blocks())
    if step.call_expr.function == stand_ins.INSERT:
        if len(step.call_expr.args) == 3:
            entry = Expr.CreateStruct.Entry(map_key=step.call_expr.args[1], value=added)
            added = new.node(struct_expr=Expr.CreateStruct(entries=[entry]))
        start, added = new.list_of(start), new.list_of(added)
        result = new.call(stand_ins.MERGED, result)
    last = new.call("_+_", if_full(new.list_of(), part(1)), added)
    step.CopyFrom(new.list_of(if_full(all_blocks(), part(0)), last))
    loop.accu_init.CopyFrom(new.list_of(new.list_of(), start))
    loop.result.CopyFrom(result)
