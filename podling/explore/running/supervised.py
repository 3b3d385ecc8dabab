"""The operator of a run, which is restarted as its pod would be."""

import enum

from podling.explore.errors import Exited
from podling.explore.planning.patience import Patience
from podling.testing.operators import Operator

RESTARTS_MAX = 3


class OperatorState(enum.Enum):
    DOWN = enum.auto()
    """It has not been started, or a fault keeps it down."""
    STARTING = enum.auto()
    """It has yet to list or watch anything, or to open its webhook port."""
    TAKING_OVER = enum.auto()
    """It was restarted, and may still be waiting for the lock of its predecessor."""
    UP = enum.auto()


class Supervised:
    """`start` leads through the states in their order, and `crash` back to the first."""

    def __init__(self, operator: Operator, patience: Patience) -> None:
        self.state = OperatorState.DOWN
        self.exits = 0
        self._operator = operator
        self._patience = patience
        self._starts = 0
        self._waited = 0.0

    @property
    def is_coming_up(self) -> bool:
        return self.state in (OperatorState.STARTING, OperatorState.TAKING_OVER)

    def crash(self) -> None:
        self._operator.kill()
        self.state = OperatorState.DOWN

    def start(self) -> None:
        self._operator.release_leases()
        self._operator.spawn()
        self._starts += 1
        self._waited = 0.0
        self.state = OperatorState.STARTING

    def check(self, seconds: float, *, may_exit: bool) -> bool:
        """Let time pass, and return whether the state has changed. Raises Exited."""
        before = self.state
        if before is not OperatorState.DOWN and (status := self._operator.status) is not None:
            self.exits += 1
            if not may_exit:
                raise Exited(f"the operator exits with status {status}")
            if self.exits > RESTARTS_MAX:
                raise Exited(f"the operator exits again and again with status {status}")
            self.crash()
            self.start()
        if self.state is OperatorState.STARTING and self._operator.has_started():
            self.state = OperatorState.TAKING_OVER
        if self.state is OperatorState.TAKING_OVER:
            self._waited += seconds
            if self._starts == 1 or self._waited >= self._patience.takeover:
                self.state = OperatorState.UP
        return self.state is not before
