"""The exceptions that end an exploration, or one of its runs, early."""

from collections.abc import Set


class ExploreError(Exception):
    """The operator cannot be judged. The message says why."""


class Interrupted(Exception):
    """The exploration was stopped while this run was waiting."""


class Skipped(Exception):
    """A schedule says nothing about the operator, for the reason in the message."""

    def __init__(self, reason: str, *, is_chance: bool = False) -> None:
        super().__init__(reason)
        self.is_chance = is_chance
        """Whether another attempt may go differently."""


class Inconclusive(Skipped):
    """A schedule has run, but its result could not be compared with anything."""


class Declined(Inconclusive):
    """The API or the operator has told the user that it cannot do what was asked."""


class Stuck(Exception):
    """A run cannot go on. `summary` is the same in each run that is stuck in the same way."""

    def __init__(self, summary: str, details: str = "", origins: Set[object] = frozenset()) -> None:
        super().__init__(f"{summary}\n{details}".rstrip())
        self.summary = summary
        self.details = details
        self.origins = origins or {summary}
        """Keys that group this with other problems of the same cause; see `Problem.origins`."""


class Looping(Stuck):
    """Objects keep changing."""


class Exited(Stuck):
    """The operator has ended by itself."""
