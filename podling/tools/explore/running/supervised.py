"""The operator of a run, which is restarted as its pod would be."""

import enum
from urllib.parse import urlencode

from podling.cluster.clients.admin_client import AdminClient
from podling.tools.explore.errors import Exited
from podling.tools.explore.planning.patience import PATIENCE_MAX, Patience
from podling.tools.harness.operators import Operator

RESTARTS_MAX = 3
SCANNED = {"namespaces", "customresourcedefinitions"}


class OperatorState(enum.Enum):
    DOWN = enum.auto()
    """It has not been started, or a fault keeps it down."""
    STARTING = enum.auto()
    """It has yet to list or watch anything, or to open its webhook port."""
    SCANNING = enum.auto()
    """It has asked only for namespaces or CRDs, and was refused. kopf goes on after a minute."""
    TAKING_OVER = enum.auto()
    """It was restarted, and may still be waiting for the lock of its predecessor."""
    UP = enum.auto()


class SupervisedOperator:
    """The operator's state machine. After `start`, `check` advances it, and `crash` resets it."""

    def __init__(self, operator: Operator, patience: Patience, api: AdminClient) -> None:
        self.state = OperatorState.DOWN
        self.exits = 0
        self._operator = operator
        self._patience = patience
        self._api = api
        self._query = urlencode({"user": operator.username})
        self._starts = 0
        self._waited = 0.0

    @property
    def is_coming_up(self) -> bool:
        return self.state not in (OperatorState.DOWN, OperatorState.UP)

    def crash(self) -> None:
        self._operator.kill()
        self.state = OperatorState.DOWN

    def start(self) -> None:
        self._operator.release_leases()
        self._api.control("DELETE", f"rbac?{self._query}")  # Forget its predecessor's requests.
        self._operator.spawn()
        self._starts += 1
        self._waited = 0.0
        self.state = OperatorState.STARTING

    def check(self, seconds: float, *, may_exit: bool) -> bool:
        """Update the state after `seconds`, and return whether it changed. Raises Exited."""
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
            self.state = OperatorState.SCANNING
        if self.state is OperatorState.SCANNING:
            self._waited += seconds
            if self._waited >= PATIENCE_MAX or not self._is_scanning():
                self._waited = 0.0
                self.state = OperatorState.TAKING_OVER
        if self.state is OperatorState.TAKING_OVER:
            self._waited += seconds
            if self._starts == 1 or self._waited >= self._patience.takeover:
                self.state = OperatorState.UP
        return self.state is not before

    def _is_scanning(self) -> bool:
        uses = self._api.control("GET", f"rbac/local?{self._query}")["uses"]
        lists = [
            (what, allowed) for allowed, verb, _, what, *_ in uses if verb in ("list", "watch")
        ]
        return all(what in SCANNED for what, _ in lists) and not all(ok for _, ok in lists)
