"""The result of a diagnosis."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final, NamedTuple, Self

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

STARTING: Final = "starting"
STANDBY: Final = "standby"


class Subject(NamedTuple):
    """The object that a finding is about."""

    kind: str
    namespace: str
    name: str

    @classmethod
    def of(cls, kind: str, obj: Object) -> Self:
        return cls(kind, meta.namespace(obj), meta.name(obj))

    def __str__(self) -> str:
        return meta.join_key(self.namespace, self.name)


@dataclass(frozen=True, slots=True)
class Finding:
    """One cause of trouble. Its texts may quote anything, so `diagnose` makes them printable."""

    cause: str
    """The name of the rule, such as `target-port`. Programs may rely on it."""
    subject: Subject
    summary: str
    """What is broken, in a sentence that starts with the subject."""
    remedy: str
    """One thing to do. A command stands at its end, after a colon, and works as printed."""
    evidence: tuple[str, ...] = ()
    is_outage: bool = False
    """Whether the subject serves nothing, rather than less than it should."""
    is_symptom: bool = False
    """Whether it only says that a program fails, so that another finding may tell why."""
    affects: frozenset[Subject] = frozenset()
    """The workloads whose symptoms it explains."""
    excuse: str = ""
    """STARTING or STANDBY, if a healthy pod may look just like this."""

    def to_json(self) -> dict[str, object]:
        return {
            "cause": self.cause,
            **self.subject._asdict(),
            "summary": self.summary,
            "evidence": list(self.evidence),
            "remedy": self.remedy,
            "outage": self.is_outage,
        }


def gravest(found: Iterable[Finding | None]) -> Finding | None:
    """Return the first that has no excuse, or else the first."""
    first = None
    for each in filter(None, found):
        if not each.excuse:
            return each
        first = first or each
    return first


class Diagnosis(NamedTuple):
    findings: tuple[Finding, ...] = ()
    """Outages come first."""
    not_checked: tuple[str, ...] = ()
    excused: tuple[Finding, ...] = ()
    """What is no finding yet, but tells someone who waits for a workload why it is not ready."""
    notes: tuple[str, ...] = ()
    """What an administrator should know about the applications, although nothing is broken."""

    def without_excuses(self) -> Diagnosis:
        return Diagnosis((*self.findings, *self.excused), self.not_checked)
