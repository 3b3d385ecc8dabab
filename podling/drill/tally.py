"""Adds the rounds of the drills up to a report. Pure."""

from collections.abc import Callable

from podling.cluster.config.timings import Timings
from podling.drill import drills, findings, report
from podling.drill.findings import Finding
from podling.drill.record import Record
from podling.drill.report import Outcome, Report
from podling.drill.scenario import Scenario
from podling.kube.objects.meta import Object
from podling.preview.secrecy import Secrecy


class Tally:
    """A drill is untried until it ends, or until one of its rounds has a finding and fails it."""

    def __init__(self, scenario: Scenario, secrecy: Secrecy, repeat: Callable[[str], str]) -> None:
        """`repeat` returns the command that runs only the drill with the given ID."""
        self.report = Report()
        self.charts: list[Object] = []
        """The timeline's data for each round."""
        self._scenario = scenario
        self._secrecy = secrecy
        self._repeat = repeat

    def count(
        self, outcome: Outcome, record: Record, found: list[Finding], timings: Timings
    ) -> None:
        """Add one round to the outcome of its drill."""
        ignored = {each.cause for each in found}.intersection(self._scenario.ignore)
        outcome.ignored = sorted(ignored.union(outcome.ignored))
        found = [each for each in found if each.cause not in ignored]
        for finding in found:
            self._add(finding, record)
            outcome.result = "failed"
            outcome.reason = ""
        self.charts.append(report.chart(record, found))
        if not found and record.drill.kind in drills.ABRUPT:
            outcome.reason = findings.weakness(record) or outcome.reason
        outcome.requests += len(record.requests)
        outcome.failed += len(record.failures())
        outcome.outage = max(outcome.outage, findings.outage(record))
        outcome.is_cut_short = outcome.outage > record.recovery
        if estimate := findings.upstream_outage(record, timings):
            outcome.upstream_outage = max(outcome.upstream_outage or 0.0, estimate)

    def count_values(self, kept: int) -> None:
        """`kept` is the number of acknowledged values that are not known to be lost."""
        if self._scenario.write:
            self.report.values = kept + sum(len(each.lost) for each in self.report.findings)

    def end_drill(self, outcome: Outcome, left_out: str) -> None:
        """`left_out` says why all of its rounds, or some, were left out."""
        outcome.reason = left_out or outcome.reason
        if outcome.result != "failed":
            outcome.result = "passed" if outcome.requests else "skipped"

    def give_up(self, reason: str) -> None:
        for outcome in self.report.drills:
            if outcome.result == "untried":
                outcome.reason = reason

    def close(self) -> None:
        """An application has not passed unless at least one drill has."""
        if self.report and not any(each.result == "passed" for each in self.report.drills):
            self.report.error = f"no drill was completed: {self.report.drills[0].reason}"

    def _add(self, finding: Finding, record: Record) -> None:
        """One cause in one workload is one finding, but each drill's loss of data is its own."""
        drill = record.drill.id
        finding.summary = self._secrecy.hide(finding.summary)
        for earlier in self.report.findings:
            is_same = (earlier.cause, earlier.workload) == (finding.cause, finding.workload)
            if is_same and finding.lost and drill in earlier.drills:
                earlier.lost += finding.lost
                earlier.seen.insert(1, f"it lost {len(finding.lost)} more in {record.fault}")
                return
            if is_same and not finding.lost:
                earlier.drills = list(dict.fromkeys([*earlier.drills, drill]))
                return
        finding.drills = [drill]
        finding.fault = record.fault
        finding.seen = self._secrecy.hide(finding.seen)
        finding.remedy = findings.remedy(finding, record, self._scenario.lag)
        finding.repeat = self._secrecy.command(self._repeat(drill))
        self.report.findings.append(finding)
        self.report.findings.sort(key=lambda each: not each.lost)
