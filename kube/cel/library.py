"""Wraps the CEL library, cel-expr-python, and adds Kubernetes' functions to it.

The library takes 61 MB on disk and is imported only when the first expression is compiled. Two
environments share the work. One checks types, using the declared variables of an expression. The
other is shared by all expressions and evaluates them, with objects represented as maps.
"""

import threading
from collections.abc import Mapping
from contextlib import suppress
from functools import cache, partial
from typing import Any

from google.protobuf import message

from podling.kube.cel import (
    availability,
    bindings,
    long_loops,
    metering,
    optionals,
    patience,
    syntax,
    wording,
)
from podling.kube.cel.astpb.checked_pb2 import CheckedExpr
from podling.kube.cel.descriptors import TypeNames
from podling.kube.cel.errors import (
    COST_EXCEEDED,
    CelCompileError,
    CelEvaluationError,
    CelIterationLimit,
    CelUnavailable,
)  # fmt: skip
from podling.kube.cel.functions import (
    authorizers,
    conversions,
    formats,
    json_patches,
    lists,
    networks,
    quantities,
    regexes,
    semantic_versions,
    stand_ins,
    string_format,
    unordered_lists,
    urls,
)  # fmt: skip

_SHIPPED = ("strings", "lists", "math", "sets", "optional")
"""The library's own extensions that Kubernetes enables too, and `math` for stored expressions."""
_TOO_DEEP = (RuntimeError, message.Error, CelCompileError)
_GARBAGE_MAX = 16 << 20
_COPIED_ITEM = 96
"""The bytes that an item of a list or map takes on its way to Python."""


@cache
def load() -> Library:
    """Return the library, importing it on first use. Raises CelUnavailable if it is not
    installed.
    """
    try:
        import cel_expr_python.cel as cel

        return Library(cel)
    except ImportError as error:
        raise CelUnavailable(
            "CEL is missing: expressions need the package cel-expr-python, which cannot be "
            f"imported ({error}); {availability.REMEDY}"
        ) from error


class Activation(threading.local):
    """The variables of an evaluation in the library's form, which any thread may use.

    The library finds an activation's memory only in the thread that created it. In any other, each
    function written in Python fails. So `__init__` runs again for each thread that reads `native`.
    """

    def __init__(self, environment: Any, values: dict[str, Any], functions: list[Any]) -> None:
        self._create = partial(environment.Activation, values, functions)
        self._garbage = 0
        self.native = self._create()

    def add_garbage(self, size: int) -> None:
        """Count the bytes that an evaluation has left. Only a new activation releases them."""
        self._garbage += size
        if self._garbage > _GARBAGE_MAX:
            self._garbage, self.native = 0, self._create()


class Library:
    def __init__(self, cel: Any) -> None:
        """`cel` is the module cel_expr_python.cel."""
        self._cel = cel
        constants = cel.NewEnv(variables={"it": cel.Type.DYN})
        self._trials = {
            "duration": constants.compile("duration(it)"),
            "timestamp": constants.compile("timestamp(it)"),
        }
        functions = (
            *quantities.FUNCTIONS, *semantic_versions.FUNCTIONS, *urls.FUNCTIONS,
            *formats.FUNCTIONS, *networks.FUNCTIONS, *authorizers.FUNCTIONS, *lists.FUNCTIONS,
            *regexes.FUNCTIONS,
        )  # fmt: skip
        optional = [each for each in functions if bindings.returns_optional(each)]
        self.returning_optional = frozenset(function.name for function in optional)
        self._described = (*optional, *stand_ins.UNWRAPPING)
        plain = [each for each in functions if not bindings.returns_optional(each)]
        self._declared = bindings.declarations(cel, plain)
        self._patching = bindings.declarations(cel, (*plain, *json_patches.FUNCTIONS))
        hidden = (
            *unordered_lists.FUNCTIONS, *stand_ins.FUNCTIONS, *json_patches.FUNCTIONS,
            *conversions.FUNCTIONS, *string_format.FUNCTIONS, *regexes.STAND_INS,
        )  # fmt: skip
        self._in_python = {f.name for f in (*functions, *hidden) if bindings.takes_any_value(f)}
        self._running = cel.NewEnv(
            config=bindings.configuration(cel, _SHIPPED),
            extensions=[
                bindings.implementations(cel, (*functions, *hidden)),
                bindings.predicates(cel, (*metering.FUNCTIONS, *optionals.FUNCTIONS)),
            ],
        )

    def check(
        self,
        expression: str,
        names: TypeNames,
        variables: Mapping[str, str],
        macros: tuple[str, ...],
    ) -> bytes:
        """Type-check an expression and return it serialized. `variables` maps names to CEL types.

        Raises CelCompileError.
        """
        declared = self._patching if json_patches.NAME in macros else self._declared
        extensions = (*_SHIPPED, "two-var-comprehensions", *set(macros) - {json_patches.NAME})
        environment = self._cel.NewEnv(
            descriptor_pool=names.finish(), extensions=[declared],
            config=bindings.configuration(self._cel, extensions, self._described, variables),
        )  # fmt: skip
        try:
            checked: bytes = environment.compile(expression).serialize()
        except RuntimeError as error:
            raise CelCompileError(wording.compile_error(str(error))) from None
        return checked

    def attempt(self, function: str, argument: str | int) -> str | None:
        """Try a constant as a `duration`, `timestamp` or `matches` pattern; return the error or
        None.
        """
        if function == "matches":
            return regexes.problem(argument) if isinstance(argument, str) else "no such overload"
        if function in conversions.READ and isinstance(argument, str):
            argument = conversions.respelled(function, argument) or argument
        try:
            self._result(self._trials[function].eval(data={"it": argument}))
        except CelEvaluationError as error:
            return str(error)
        return None

    def prepare(self, checked: bytes, accounts: Mapping[int, str] | None = None) -> Any:
        """Turn a serialized checked expression into the program that `evaluate` takes.

        Only a process that may die can evaluate it. For a part of an expression, pass the
        `metering.accounts` of the whole.
        """
        # The additions can make a tree too deep for protobuf. Such an expression runs with fewer.
        with suppress(*_TOO_DEEP):
            return self._metered(self._guarded(checked), accounts or {})
        with suppress(*_TOO_DEEP):
            return self._running.deserialize(syntax.serialize(self._guarded(checked)))
        try:
            return self._running.deserialize(checked)
        except RuntimeError as error:
            raise CelCompileError(wording.compile_error(str(error))) from None

    def prepare_harmless(self, checked: bytes) -> Any:
        """Like `prepare`, but return None if the meter would not see the evaluation, or if an
        optional may reach a function that is written in Python.
        """
        with suppress(*_TOO_DEEP):
            running = syntax.parse(checked)
            if not optionals.guard(running, self._in_python):
                return self._metered(running, {})
        return None

    def _guarded(self, checked: bytes) -> CheckedExpr:
        running = syntax.parse(checked)
        optionals.guard(running, self._in_python)
        return running

    def _metered(self, running: CheckedExpr, accounts: Mapping[int, str]) -> Any:
        metering.add_charges(running, metering.accounts(running) | dict(accounts))
        long_loops.collect_in_blocks(running)
        return self._running.deserialize(syntax.serialize(running))

    def activate(
        self, values: Mapping[str, Any], authorize: authorizers.Authorize | None = None
    ) -> Activation:
        """Convert variables for `evaluate`. The result can be shared by many expressions."""
        functions = [bindings.access_check(self._cel, authorize)] if authorize else []
        return Activation(self._running, dict(values), functions)

    def evaluate(
        self, prepared: Any, activation: Activation, meter: metering.Meter | None = None
    ) -> Any:
        """Evaluate a prepared expression and return its value.

        Raises CelEvaluationError, `patience.Overdue` or `metering.VariableNeeded`.
        """
        meter = meter or metering.Meter()
        before = meter.begin()
        try:
            result = prepared.eval(activation.native)
        except (RuntimeError, OverflowError, SystemError) as error:
            text = wording.evaluation_error(str(error))
            is_long = text == wording.TOO_MANY_ITERATIONS
            meter.stop(CelIterationLimit(text) if is_long else CelEvaluationError(text))
        if meter.stopped:
            result = None  # It would keep the run's memory for as long as the traceback lives.
        if meter.memory:
            activation.add_garbage(meter.memory)
        meter.end(before)  # `||` and `all` can hide the error of a refused call.
        return self._result(result)

    def _result(self, value: Any) -> Any:
        try:
            plain = value.value()
            if isinstance(plain, list | dict):
                return _copy(value)
            if isinstance(plain, str) and value.type() == self._cel.Type.ERROR:
                raise CelEvaluationError(wording.evaluation_error(plain))
            return plain
        except (RuntimeError, SystemError, ValueError, OverflowError) as error:
            # Python has no such type, or no such year.
            raise CelEvaluationError(str(error)) from None


def _copy(result: Any) -> Any:
    """Return a list or map of the library as Python's own. Raises CelEvaluationError or Overdue.

    Each reference to a value becomes a copy, so this stops where they would take too much memory.
    """
    left, waiting = metering.MEMORY_MAX, patience.CURRENT.get()

    def copy(lazy: Any) -> Any:
        nonlocal left
        value = lazy.value()
        if not isinstance(value, (str, list, dict, bytearray)):
            return value
        left -= len(value) * (_COPIED_ITEM if isinstance(value, (list, dict)) else 1)
        if left < 0:
            raise CelEvaluationError(COST_EXCEEDED)
        if isinstance(value, (str, bytearray)):
            return value
        if waiting.is_over():
            raise patience.Overdue
        if isinstance(value, dict):
            left -= sum(len(key) for key in value if isinstance(key, str))
            plain: Any = {key: copy(each) for key, each in value.items()}
        else:
            plain = [*map(copy, value)]
        value.clear()  # `lazy` would keep the library's handles, which are larger than the copies.
        return plain

    return copy(result)
