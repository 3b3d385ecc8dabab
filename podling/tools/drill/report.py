"""What the drills have found, as text, JSON, JUnit XML and the timeline's data. Pure."""

import dataclasses
from dataclasses import dataclass, field
from pathlib import Path

from podling.aiokit.text.terminal_text import printable
from podling.aiokit.timing import durations
from podling.kube.objects.meta import Object
from podling.tools.drill.findings import Finding
from podling.tools.drill.record import NEVER, WRITE, Record
from podling.tools.judging import junit, report_text, verdict
from podling.tools.judging.report_text import counted


@dataclass(slots=True)
class Outcome:
    """How one drill went, over all its rounds."""

    id: str
    result: str = "untried"
    """One of the results in `verdict`."""
    reason: str = ""
    """Why it was skipped, repeated or inconclusive, or a caveat if it has passed."""
    requests: int = 0
    failed: int = 0
    outage: float = 0.0
    """The longest time from a fault until the last request that failed."""
    upstream_outage: float | None = None
    """An estimate of that with upstream's timings, for the loss of a node."""
    is_cut_short: bool = False
    """Whether requests still failed when the time to recover was up."""
    ignored: list[str] = field(default_factory=list)
    """The causes that it found, but that `--ignore` accepts."""
    revival: str = ""
    """What is to be said if an outage lasted until the drill revived a node."""

    def details(self) -> str:
        parts = []
        if self.requests and not self.failed and self.result == "failed":
            parts.append(f"see the findings; none of {self.requests} requests went wrong")
        elif self.requests:
            parts.append(f"{self.failed} of {self.requests} requests failed")
        if self.failed:
            parts[0] += f", the last after {self.outage:.1f} s"
        if self.failed and self.upstream_outage:
            estimate = durations.show(round(self.upstream_outage))
            bound = "at least" if self.is_cut_short else "about"
            parts[0] += f" ({bound} {estimate} with upstream's timings)"
        if self.ignored:
            parts.append(f"ignored: {', '.join(self.ignored)}")
        return "; ".join(filter(None, [*parts, self.reason, self.revival]))


@dataclass(slots=True, repr=False)
class Report:
    """The verdict. It is true if the application has passed, and prints as the command's output."""

    drills: list[Outcome] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
    error: str = ""
    """Why the application could not be judged."""
    values: int | None = None
    """How many values `--write` has acknowledged."""
    timeline: Path | None = None
    timeline_error: str = ""
    """Why there is no timeline, which does not change the verdict."""
    seconds: float = 0.0
    notes: list[str] = field(default_factory=list)
    unseen: list[str] = field(default_factory=list)
    """The command options whose traffic reached no pod, although other requests did."""
    stops: dict[str, bool] = field(default_factory=dict)
    """By workload with a slow, rate-limited URL, whether a request tested its graceful shutdown."""

    def cases(self) -> list[junit.Case]:
        cases = [junit.Case(each.id, each.result, each.reason) for each in self.drills]
        for name in self.unseen:
            reason = f"{name} was not seen to reach a pod"
            cases.append(junit.Case(name, verdict.INCONCLUSIVE, reason))
        for workload, is_tested in self.stops.items():
            if not is_tested:
                reason = f"no request was in flight when a pod of {workload} stopped; raise --rate"
                cases.append(junit.Case(f"{workload}:in-flight", verdict.INCONCLUSIVE, reason))
        return cases

    @property
    def status(self) -> int:
        """1 if there are findings, or else 2 if there is an error, or else 0."""
        return 1 if self.findings else 2 if self.error else 0

    def __bool__(self) -> bool:
        return self.status == 0

    def __repr__(self) -> str:
        parts = []
        is_begun = any(each.result != "untried" for each in self.drills)
        if is_begun:
            width = max(len(each.id) for each in self.drills)
            rows = (f"{e.id:{width}}  {e.result:7}  {e.details()}".rstrip() for e in self.drills)
            parts.append("\n".join(rows))
        parts += [f"Finding {n}: {_describe(each)}" for n, each in enumerate(self.findings, 1)]
        if self.notes:
            parts.append("\n".join(self.notes))
        if self.error:
            parts.append(f"Could not judge: {self.error}")
        if is_begun:
            parts.append(self._summary())
        return printable("\n\n".join(parts))

    def _summary(self) -> str:
        opening = {0: "No findings. ", 1: f"{counted(len(self.findings), 'finding')}. ", 2: ""}
        results = verdict.counts(self.cases())
        text = f"{opening[self.status]}Drills: {results}, in {self.seconds:.0f} s."
        lost = sum(len(each.lost) for each in self.findings)
        if self.values is not None and (lost or WRITE not in self.unseen):
            text += f" Lost values: {lost} of {self.values}."
        text = f"{text} {verdict.caveat(self.cases())}".rstrip()
        timeline = self.timeline or self.timeline_error
        return f"Timeline: {timeline}\n{text}" if timeline else text

    def to_json(self) -> Object:
        return {
            "status": self.status,
            "error": self.error or None,
            "seconds": round(self.seconds, 1),
            "values": self.values,
            "timeline": self.timeline and str(self.timeline),
            "timelineError": self.timeline_error or None,
            "notes": self.notes,
            "notJudged": verdict.as_json(self.cases()),
            "findings": list(map(dataclasses.asdict, self.findings)),
            "drills": [
                {
                    "id": each.id,
                    "result": each.result,
                    "reason": each.reason or None,
                    "ignored": each.ignored,
                    "requests": each.requests,
                    "failedRequests": each.failed,
                    "outageSeconds": round(each.outage, 1),
                    "upstreamOutageSeconds": each.upstream_outage and round(each.upstream_outage),
                    "revival": each.revival or None,
                }
                for each in self.drills
            ],
        }

    def to_junit(self) -> bytes:
        cases = [junit.Case("run", "error", self.error)] if self.error else []
        for case in self.cases():
            texts = [_describe(each) for each in self.findings if case.name in each.drills]
            cases.append(case._replace(reason="\n\n".join(texts) or case.reason))
        return junit.document("podling chaos drill", cases, self.seconds)


def chart(record: Record, found: list[Finding]) -> Object:
    """Return a round as the timeline page draws it."""
    end = record.ended
    if not record.node:  # A rollout or a deletion goes on until the last old pod is gone.
        end = max([end, *(each.gone for each in record.lives.values() if each.gone != NEVER)])
    return {
        "id": record.drill.id,
        "result": "failed" if found else "passed",
        "start": min(each.created for each in record.lives.values()),
        "end": record.now,
        "findings": [each.summary for each in found],
        "faults": [{"label": record.fault, "start": record.began, "end": end}],
        "pods": [
            {"name": each.name, "node": each.node, "phases": each.phases()}
            for each in record.lives.values()
        ],
        "requests": [
            [round(each.start, 3), round(each.end - each.start, 4), each.error]
            for each in record.requests
        ],
    }


def _describe(finding: Finding) -> str:
    sections = {
        "Cause": finding.cause,
        "Remedy": finding.remedy,
        "Patch": finding.patch,
        "Drill": f"{finding.drills[0]} ({finding.fault})",
        "Seen": report_text.format_list(finding.seen, indent=""),
        "Absent": "\n".join(finding.absent),
        "Passed": "\n".join(finding.passed),
        "Storage": report_text.format_list(finding.storage, indent=""),
        "Events": "\n".join(finding.events),
        "Logs": "\n".join(finding.logs),
        "Also by": ", ".join(finding.drills[1:]),
        report_text.REPEAT: finding.repeat,
        "First": finding.first,
    }
    return report_text.finding(finding.summary, sections)
