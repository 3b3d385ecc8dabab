"""What to explore, and the file in which that can be kept."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from podling.explore.errors import ExploreError
from podling.explore.ignoring import Ignored
from podling.judging import scenario_files
from podling.judging.commands import CommandError, refuse_other_clusters
from podling.preview.secrecy import Secrecy
from podling.testing.handle import ClusterFork

#: A shell command, or a function that is called with the cluster of one run.
Step = str | Callable[[ClusterFork], object]

PARALLEL_MAX = 64
_DURATIONS = ("settle", "patience", "timeout", "budget")


@dataclass(frozen=True, slots=True)
class Scenario:
    """An operator, what its user does, and how to judge it. Durations are in seconds.

    docs/guide/explore.md describes the fields. Raises ExploreError if one is invalid.
    """

    operator: str | Sequence[str] = ()
    steps: Sequence[Step] = ()
    setup: Sequence[Step] = ()
    ignore: Sequence[str] = ()
    env: Mapping[str, str] = field(default_factory=dict)
    service_account: str | None = None
    webhook_port: int | str | None = None
    cwd: Path | None = None
    only: Sequence[str] = ()
    parallel: int = 16
    settle: float = 3.0
    patience: float | None = None
    timeout: float = 60.0
    budget: float = 600.0
    secrecy: Secrecy = field(default_factory=Secrecy, init=False, repr=False, compare=False)
    """Learns the values of Secrets from all runs of this scenario."""

    def __post_init__(self) -> None:
        for name in ("steps", "setup", "ignore", "only"):
            if isinstance(getattr(self, name), str) or callable(getattr(self, name)):
                raise ExploreError(f"{name} must be a list")
        for name in _DURATIONS:
            if (seconds := getattr(self, name)) is not None and not seconds > 0:
                raise ExploreError(f"{name} must be longer than zero")
        if not 1 <= self.parallel <= PARALLEL_MAX:
            raise ExploreError(f"parallel must be between 1 and {PARALLEL_MAX}")
        Ignored(self.ignore)
        for command in (self.operator, *self.setup, *self.steps):
            try:
                if not callable(command):
                    refuse_other_clusters(command)
            except CommandError as error:
                raise ExploreError(self.secrecy.command(str(error))) from None

    def title(self, step: int) -> str:
        """Return how messages refer to a step. Step 0 is the start of the operator."""
        if not step:
            return "the operator's start"
        return f"step {step} ({self.name_of(self.steps[step - 1])})"

    def name_of(self, step: Step) -> str:
        if isinstance(step, str):
            return " ".join(self.secrecy.command(step).split())
        return getattr(step, "__name__", "function")


class _File(scenario_files.Form):
    operator: str | list[str] = ""
    steps: list[str] = msgspec.field(default_factory=list)
    setup: list[str] = msgspec.field(default_factory=list)
    ignore: list[str] = msgspec.field(default_factory=list)
    env: dict[str, str] = msgspec.field(default_factory=dict)
    service_account: str = ""
    webhook_port: str = ""
    parallel: int | None = None
    settle: str = ""
    patience: str = ""
    timeout: str = ""
    budget: str = ""


def load(path: Path) -> Scenario:
    """Read a scenario file. Its commands run in its directory. Raises ExploreError."""
    try:
        return Scenario(**scenario_files.read(path, _File, _DURATIONS))
    except (ValueError, ExploreError) as error:
        raise ExploreError(f"{path}: {error}") from None
