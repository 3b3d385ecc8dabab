"""Prints the findings about applications."""

from collections.abc import Iterator, Sequence
from typing import Protocol

from podling.diagnosis.findings import Diagnosis

SHOWN = 5


class Worded(Protocol):
    """A finding, as the diagnosis or a project's status has it."""

    @property
    def summary(self) -> str: ...
    @property
    def evidence(self) -> Sequence[str]: ...
    @property
    def remedy(self) -> str: ...


def lines(diagnosis: Diagnosis, *, shows_all: bool) -> Iterator[str]:
    """Yield the findings, or the first few of them, and what could not be checked."""
    if diagnosis.findings:
        yield ""
    for each in diagnosis.findings if shows_all else diagnosis.findings[:SHOWN]:
        yield from (*paragraph(each), "")
    yield from diagnosis.not_checked if shows_all else diagnosis.not_checked[:SHOWN]
    if not shows_all and max(len(diagnosis.findings), len(diagnosis.not_checked)) > SHOWN:
        yield f"only the first {SHOWN} are shown; see all with: podling status --all"


def paragraph(finding: Worded) -> list[str]:
    """Return what is broken, the evidence, and the remedy."""
    return [finding.summary, *(f"  | {line}" for line in finding.evidence), f"  {finding.remedy}"]


def fields(diagnosis: Diagnosis) -> dict[str, object]:
    return {
        "findings": [each.to_json() for each in diagnosis.findings],
        "findings_not_checked": list(diagnosis.not_checked),
    }
