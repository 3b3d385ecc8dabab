"""Tells when an outage has lasted until the drill revived the node that it had taken away. Pure.

A real node may stay away, so the length of such an outage says nothing about the application.
"""

from collections.abc import Iterator

from podling.tools.drill import drills
from podling.tools.drill.record import PodHistory, Record

REMEDY = (
    "For its pod to move to another node, keep its data on a volume of the StorageClass "
    "`podling-shared`, or use the application's own replication."
)


def remedy(record: Record, claim: str) -> str:
    """Return how the pod of a claim can do without its node."""
    if claim in record.guarded_claims:
        return (
            "Its standby has not taken over in time; see `podling status`, or raise `--recovery`."
        )
    if claim not in record.copied_claims:
        return REMEDY
    return (
        "If that machine is lost, `podling machine remove` and `podling volume recover` start the "
        "volume from its copy, without the latest writes. To need neither, use the application's "
        "own replication."
    )


def caveat(record: Record) -> str:
    """Return what the drill's line says about such an outage, or "" if there was none."""
    if not _lasted_until_revival(record):
        return ""
    if held := list(held_pods(record)):
        volumes = ", ".join(f"{claim} of {pod.name}" for pod, claim in held)
        return (
            f"the outage ended only because the drill revived {record.node}, which has the volume "
            f"{volumes}"
        )
    return f"requests still failed when the drill revived {record.node}"


def notes(record: Record) -> Iterator[str]:
    """Yield the remedy for each workload that could not run without the node."""
    for pod, claim in held_pods(record):
        yield (
            f"{pod.workload} stays down for as long as its node does, because its claim {claim} is "
            f"tied to that node. {remedy(record, claim)}"
        )


def held_pods(record: Record) -> Iterator[tuple[PodHistory, str]]:
    """Yield the last pods of a workload that their volume kept on the node, each with its claim."""
    for pod in record.lives.values() if _lasted_until_revival(record) else ():
        tied = [each for each in pod.claims if record.claim_nodes.get(each) == record.node]
        was_there = pod.node == record.node and pod.created <= record.began
        is_down = pod.workload in record.serving and not record.ready(pod.workload, record.ended)
        if tied and was_there and is_down:
            yield pod, min(tied)


def _lasted_until_revival(record: Record) -> bool:
    is_lost = record.drill.kind in (drills.KILL_NODE, drills.CUT_NODE)
    late = record.failures(record.began + record.recovery)
    return is_lost and any(each.start < record.ended for each in late)
