"""Turns the results of `podling status` into the problems that alerts report. Each is a `Trouble`:
a cause, and the object that it affects.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from podling.diagnosis.findings import STARTING, Diagnosis
from podling.diagnosis.network.seen import ONLY_A_KUBELET
from podling.diagnosis.problems import MACHINE, NOT_CHECKED, OTHER, Event, Problem, Trouble
from podling.diagnosis.volume_safety import Concern

type Place = tuple[str, str, str]
"""The kind, namespace and name of an object."""


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The problems that one run of the `podling status` checks has found, and the objects that it
    could not check.
    """

    troubles: frozenset[Trouble] = frozenset()
    hidden: frozenset[Place] = frozenset()
    """The objects that could not be checked, such as the disk of a lost machine."""
    events: frozenset[Event] = frozenset()
    """What has happened recently, whether or not it was alerted already."""

    def clears(self, trouble: Trouble) -> bool:
        """Return whether this run of the checks shows that a problem is gone: its object was
        checked, and the problem was not found.
        """
        return self.troubles.isdisjoint((trouble, NOT_CHECKED)) and trouble[1:] not in self.hidden


UNCHECKED = CheckResult(frozenset({NOT_CHECKED}))


def summarize(
    problems: Iterable[str],
    notes: Iterable[str],
    diagnosis: Diagnosis,
    concerns: Collection[Concern],
    here: str,
) -> CheckResult:
    """Return the problems that deserve an alert among the results of `podling status`.

    These are all of its problems and diagnosed findings, the notes of the type `Problem`, and any
    workload that serves nothing because it starts slowly. `here` is the name of this machine, or ""
    if the cluster has no other.
    """
    sentences = [*problems, *(each for each in notes if isinstance(each, Problem))]
    troubles = {_trouble(each, here) for each in sentences}
    outages = (each for each in diagnosis.excused if each.is_outage)
    troubles |= {Trouble(each.cause, *each.subject) for each in (*diagnosis.findings, *outages)}
    # Such a node never tells more, so waiting for it would silence the heartbeat for good.
    if any(not each.endswith(ONLY_A_KUBELET) for each in diagnosis.not_checked):
        troubles.add(NOT_CHECKED)
    hidden = frozenset(_hidden(troubles, diagnosis, concerns))
    events = frozenset(
        Event(each.time, each.trouble, each.detail) for each in concerns if each.time
    )
    return CheckResult(frozenset(troubles), hidden, events)


def _trouble(sentence: str, here: str) -> Trouble:
    trouble = sentence.trouble if isinstance(sentence, Problem) else OTHER
    return trouble._replace(name=trouble.name or here) if trouble.kind == MACHINE else trouble


def _hidden(
    troubles: Iterable[Trouble], diagnosis: Diagnosis, concerns: Iterable[Concern]
) -> Iterator[Place]:
    yield from (each[1:] for each in troubles if each.cause == "machine-lost")
    yield from (each.trouble[1:] for each in concerns if each.is_exposed)
    for finding in diagnosis.findings:  # These still fail, but the diagnosis names only the cause.
        yield from finding.affects
    yield from (each.subject for each in diagnosis.excused if each.excuse == STARTING)
