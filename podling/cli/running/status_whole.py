"""What `podling status` knows about the whole cluster, and how it finds that on one machine."""

import dataclasses
from collections.abc import Iterator, Sequence
from typing import Any

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.diagnosis import volume_safety
from podling.diagnosis.problems import Problem
from podling.launcher.checks import (
    early_warnings,
    health,
    port_status,
    stores,
)
from podling.launcher.checks.stores import Stores
from podling.launcher.status import (
    ClusterStatus,
)
from podling.operate.backups import hold, schedule


@dataclasses.dataclass(frozen=True, slots=True)
class Whole:
    """What is known about the whole cluster, which is found differently on several machines."""

    problems: Sequence[str]
    stores: Stores
    fields: dict[str, Any] = dataclasses.field(default_factory=dict)
    lines: Sequence[str] = ()
    notes: Sequence[str] = ()
    full_ports: Sequence[str] = ()
    resilience: str = ""
    concerns: Sequence[volume_safety.Concern] = ()
    warnings: Sequence[str] = ()
    """What alerts must know, although the text has it in another place or leaves it out."""
    without_cel: Sequence[str] = ()
    """The replicas or machines on which CEL is missing."""


def of_one_machine(
    layout: Layout, cluster: Cluster, seen: ClusterStatus, host: health.Host
) -> Whole:
    """Find what the agents would report if there were several machines."""
    replicas = seen.replicas if cluster.stores else ()
    found = {each.name: stores.observe(layout, each.name, each.store) for each in replicas}
    problems = [
        *health.cluster_problems(seen, host, has_stores=bool(cluster.stores)),
        *stores.problems(found, [each.name for each in replicas if each.serves]),
        *port_status.problems(layout, cluster),
        *_of_backups(layout),
    ]
    notes = list(early_warnings.low_disks({"": host.disk_free}))
    without_cel = [each.name for each in seen.replicas if each.lacks_cel]
    return Whole(problems, found, notes=notes, without_cel=without_cel)


def _of_backups(layout: Layout) -> Iterator[Problem]:
    if schedule.is_overdue(layout, system_wall_clock()):
        why = f": {error}" if (error := schedule.last_error(layout)) else ""
        text = f"scheduled backups are overdue{why}; see the log of the first replica's store"
        yield Problem.of_machine("late-backup", "", text)
    for failure in schedule.failures(layout):
        yield Problem.of_machine("incomplete-backup", "", failure)
    if text := hold.problem(layout):
        yield Problem.of_machine("held-after-restore", "", text)
