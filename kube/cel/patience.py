"""Lets a caller give up on CEL that takes long, in order to repeat it where nobody waits for it."""

import math
from collections.abc import Callable
from contextvars import ContextVar
from typing import Final, TypeVar

T = TypeVar("T")


class Overdue(Exception):
    """The evaluation has taken longer than the caller's `Patience`, and has no result."""


class Patience:
    """How long the evaluations within one function may take, counted from the first."""

    __slots__ = ("_clock", "_cpu_clock", "_cpu_ends", "_ends", "_seconds", "cost", "has_ended")

    def __init__(
        self, seconds: float, cost: float,
        clock: Callable[[], float], cpu_clock: Callable[[], float],
    ) -> None:  # fmt: skip
        """`cost` is the highest price of a single call, which nothing can interrupt."""
        self.cost = cost
        self.has_ended = False
        self._seconds = seconds
        self._clock = clock
        self._cpu_clock = cpu_clock
        self._ends = self._cpu_ends = 0.0

    def run(self, function: Callable[..., T], *arguments: object) -> T:
        """Call a function that may evaluate CEL. Raises Overdue."""
        token = CURRENT.set(self)
        try:
            return function(*arguments)
        finally:
            CURRENT.reset(token)

    def is_over(self) -> bool:
        """Whether the seconds have passed, and then as many on the CPU clock, which is slower."""
        now = self._clock()
        if now < self._ends:
            return False
        if not self._ends:
            self._ends = now + self._seconds
        elif not self._cpu_ends:
            self._cpu_ends = self._cpu_clock() + self._seconds
        elif self._cpu_clock() > self._cpu_ends:
            self.has_ended = True
        return self.has_ended


CURRENT: Final = ContextVar("patience", default=Patience(math.inf, math.inf, float, float))  # noqa: B039
"""Endless outside of `Patience.run`."""
