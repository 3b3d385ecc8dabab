"""The compiled expressions of a webhook or policy, with upstream's texts for their errors. Pure."""

from collections.abc import Iterable, Sequence
from typing import Any

from podling.kube.cel import patience
from podling.kube.cel.admission import (
    CONDITIONS_COST,
    Budget,
    Environment,
    Expression,
    Inputs,
    OutOfBudget,
)
from podling.kube.cel.errors import CelCompileError, CelEvaluationError
from podling.kube.objects.meta import Object


class Failure(Exception):
    """A webhook's conditions or a policy could not be evaluated; the failure policy decides."""


def check_patience() -> None:
    """Raise `patience.Overdue` if compiling has taken too long for the thread that does it."""
    if patience.CURRENT.get().is_over():
        raise patience.Overdue


class Compiled:
    """One expression. If it does not compile, it fails when it is evaluated."""

    def __init__(self, environment: Environment, text: str) -> None:
        """Raises CelUnavailable, which no failure policy may ignore."""
        check_patience()
        self.text = text
        self.reads: frozenset[str] = frozenset()
        self._expression: Expression | None = None
        try:
            self._expression = environment.compile(text)
            self.reads = self._expression.reads
        except CelCompileError as error:
            self._error = f"compilation error: compilation failed: {error}"

    def value(self, inputs: Inputs, budget: Budget) -> Any:
        """Raises Failure, OutOfBudget or NeedsPatience."""
        if self._expression is None:
            raise Failure(self._error)
        try:
            return self._expression.evaluate(inputs, budget)
        except CelEvaluationError as error:
            raise Failure(f"expression '{self.text}' resulted in error: {error}") from None


def compile_all(environment: Environment, items: Iterable[Object] | None) -> list[Compiled]:
    return [Compiled(environment, item.get("expression") or "") for item in items or ()]


def reads_of(expressions: Iterable[Compiled | None]) -> frozenset[str]:
    return frozenset().union(*(each.reads for each in expressions if each))


def conditions_hold(conditions: Sequence[Compiled], inputs: Inputs, is_patient: bool) -> bool:
    """Evaluate `matchConditions`. Raises Failure if one fails and none is false."""
    budget, failures = Budget(CONDITIONS_COST, is_patient), []
    for condition in conditions:
        try:
            if condition.value(inputs, budget) is False:
                return False
        except Failure as failure:
            failures.append(str(failure))
        except OutOfBudget as error:
            raise Failure(str(error)) from None
    if texts := list(dict.fromkeys(failures)):
        raise Failure(texts[0] if len(texts) == 1 else f"[{', '.join(texts)}]")
    return True
