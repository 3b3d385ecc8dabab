"""What an exploration has found."""

from dataclasses import dataclass, field
from pathlib import Path

from podling.explore.scenario import Scenario
from podling.explore.schedules import Schedule
from podling.explore.states import Difference
from podling.explore.trials import Problem


@dataclass(slots=True)
class Finding:
    """A problem that two runs with the same fault had, and a run without it did not."""

    problem: Problem
    schedules: list[Schedule]
    """All that led to this problem. The first was repeated. None means that no fault is needed."""
    log: str
    timeline: Path | None
    repeat: str = ""
    """The command that runs the first schedule again."""


@dataclass(slots=True)
class Report:
    """Each schedule has passed, is skipped, belongs to a finding, or was not tried."""

    scenario: Scenario
    schedules: list[Schedule] = field(default_factory=list)
    passed: list[Schedule] = field(default_factory=list)
    skipped: dict[Schedule, str] = field(default_factory=dict)
    findings: list[Finding] = field(default_factory=list)
    races: list[tuple[int, Difference]] = field(default_factory=list)
    """The differences between runs without faults, each with its step."""
    notes: list[str] = field(default_factory=list)
    error: str = ""
    """Why the operator could not be judged."""
    writes: int = 0
    seconds: float = 0.0

    @property
    def failed(self) -> list[Schedule]:
        return [schedule for finding in self.findings for schedule in finding.schedules]

    @property
    def untried(self) -> list[Schedule]:
        tried = {*self.passed, *self.skipped, *self.failed}
        return [each for each in self.schedules if each not in tried]

    @property
    def status(self) -> int:
        """1 if there are findings, or else 2 if the operator could not be judged, or else 0."""
        return 1 if self.findings else 2 if self.error else 0
