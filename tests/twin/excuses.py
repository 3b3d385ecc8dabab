"""The differences of controllers that fail no scenario, each with its source."""

import re
from typing import NamedTuple


class Excuse(NamedTuple):
    source: str
    difference: str
    """A pattern for the beginning of "KIND NAME FIELD: REAL / OURS"."""
    steps: str = ""
    """A pattern that the arguments of the steps so far must contain."""


EXCUSES = [
    Excuse("differences.md: a second attachment is refused", r"VolumeAttachment .*podling\.io/"),
    Excuse(
        "differences.md: metrics are built in", r"HorizontalPodAutoscaler .*no metrics returned"
    ),
    Excuse(
        "differences.md: an error is listed once",
        r"Answer  \[\]\.causes: \[(.+), \1\] / \[\1\]$",
    ),
    Excuse(
        "versions.md: OnDelete completes a revision",
        r"StatefulSet \S+ status\.current",
        "OnDelete",
    ),
    Excuse(
        "versions.md: evictions have new refusals", r"Answer .* / .*does not allow evicting pods"
    ),
    Excuse(
        "versions.md: a CronJob does not retry a run whose name a foreign Job has",
        "",  # Only one side has the Job from then on, which affects everything else.
        r"delete \('CronJob/web', 'Orphan'\).*delete \('Job/\*'",
    ),
]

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
    return any(
        re.match(each.difference, str(difference)) and re.search(each.steps, str(steps))
        for each in EXCUSES
    )
