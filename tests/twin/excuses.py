"""The differences of controllers that fail no scenario, each with its source."""

import re
from typing import NamedTuple


class Excuse(NamedTuple):
    """One difference, in one field of one kind. The patterns `field` and `values` match in full."""

    source: str
    kind: str
    field: str
    values: str
    """A pattern for "REAL / OURS"."""
    steps: str = ""
    """A pattern that the arguments of the steps so far must contain."""

    def covers(self, difference, steps):
        return (
            difference.kind == self.kind
            and re.fullmatch(self.field, difference.field)
            and re.fullmatch(self.values, f"{difference.real} / {difference.ours}")
            and re.search(self.steps, str(steps))
        )


EXCUSES = [
    Excuse(
        "differences.md: a second attachment is refused",
        "VolumeAttachment",
        r"metadata\.(labels|annotations)\.podling\.io/\S+",
        r'"<absent>" / .*',
    ),
    Excuse(
        "differences.md: metrics are built in",
        "HorizontalPodAutoscaler",
        r"status\.conditions\.ScalingActive\.message",
        r"(.*)unable to fetch metrics .* / \1no metrics returned .*",
    ),
    Excuse(
        "differences.md: an error is listed once",
        "Answer",
        r"\[\]\.causes",
        r"\[(.+), \1\] / \[\1\]",
    ),
    Excuse(
        "versions.md: OnDelete completes a revision",
        "StatefulSet",
        r"status\.current(Revision|Replicas)",
        r".*",
        steps="OnDelete",
    ),
    Excuse(
        "versions.md: OnDelete completes a revision, so the one before it counts as history",
        "ControllerRevision",
        "",
        "exists / <absent>",
        steps="(?=.*StatefulSet)(?=.*revisionHistoryLimit).*OnDelete",
    ),
    Excuse(
        "versions.md: evictions have new refusals",
        "Answer",
        r"\[\]\.causes\[\]\.message",
        r"(.*)needs \d+ healthy pods .* / \1does not allow evicting pods .*",
    ),
]

RETRIED_RUN = Excuse(
    "versions.md: a CronJob does not retry a run whose name a foreign Job has",
    "Job",
    "",
    "exists / <absent>",
    steps=r"delete \('CronJob/web', 'Orphan'\).*delete \('Job/\*'",
)
"""The extra Job affects everything else, so its scenario ends there and counts as no agreement."""

REWORDED = {
    r"no new claims to deallocate, ": "",
    r"(0/(\d) nodes [^.]*\.) not found": r"\1 preemption: 0/\2 nodes are available: "
    r"\2 Preemption is not helpful for scheduling.",
}
"""Stray phrases in the messages of upstream's scheduler, which differences.md names."""

RACING_EVENTS = re.compile(
    "the object has been modified|Precondition failed|informer cache is out of date"
    "|waiting for pod .* to be scheduled|waiting for ephemeral volume|endpoints .* already exists"
    "|ResourceClaim not created yet|delete Pod .* not found"
    "|pod has unbound immediate PersistentVolumeClaims|persistentvolumeclaim .data-web-.* not found"
)
"""The messages of Events that Kubernetes has in some runs of a scenario, and not in others."""


def is_excused(difference, steps):
    return any(each.covers(difference, steps) for each in EXCUSES)
