"""Estimates how long to wait for an idle operator before a wrong state counts as final. Pure."""

from podling.tools.explore.scenario import Scenario

PATIENCE_MIN, PATIENCE_MAX = 10.0, 90.0
TAKEOVER_MAX = 180.0
MARGIN = 1.5


class Patience:
    """Timings that all runs share. Their threads make only atomic updates, so it has no lock."""

    def __init__(self, scenario: Scenario) -> None:
        self._configured = scenario.patience
        self.least = scenario.patience or max(PATIENCE_MIN, 2 * scenario.settle)
        """The lower bound of `seconds`, which suffices if the operator is not backing off."""
        self.back_offs: list[float] = []
        """The observed delays before the operator retried a failed write."""
        self.awaited: dict[object, float] = {}
        """How long each run has been waiting for a retry that has not happened yet."""
        self.takeover = 0.0
        """How long a restarted operator waits for the lock of its predecessor."""
        self.knows_takeover = False
        self._settle = scenario.settle
        self._pauses = [0.0]
        self.spins = False
        """Whether the operator computes even at rest, so that this is no sign of work."""

    @property
    def rest(self) -> float:
        """The time without a sign of work after which a right state is final."""
        return min(2 * self._settle, max(self._settle, MARGIN * max(self._pauses)))

    @property
    def seconds(self) -> float:
        """The time without a change after which a wrong state is final."""
        longest = max([0.0, *self.back_offs, *list(self.awaited.values())])
        return self._configured or max(self.least, min(PATIENCE_MAX, MARGIN * longest))

    def in_step(self, longest_pause: float, *, awaits_repeat: bool) -> float:
        """Return `seconds`, or more if the operator paused in this step or a retry is pending."""
        own = PATIENCE_MAX if awaits_repeat else MARGIN * longest_pause
        return self._configured or max(self.seconds, own)

    def note_step(self, longest_rest: float, *, spins: bool) -> None:
        """Learn how the operator has behaved in a step without faults."""
        self._pauses.append(longest_rest)
        if spins:
            self.spins = True

    def assume_the_longest(self) -> None:
        self.back_offs.append(PATIENCE_MAX)
