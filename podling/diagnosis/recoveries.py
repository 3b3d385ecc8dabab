"""Says what a standing order has done for a volume, or why it would do nothing. Pure."""

from collections.abc import Iterator, Sequence, Set
from typing import Final, NamedTuple

from podling.aiokit.timing import durations
from podling.diagnosis.local_volumes import Volume, machine_of
from podling.kube.objects import meta, standing_orders, timestamps
from podling.kube.objects.meta import Object
from podling.kube.objects.standing_orders import AGE_MAX, MACHINES_MIN, WANTED

RECENT: Final = 24 * 3600.0
"""For how long `podling status` tells of a recovery."""


class Remark(NamedTuple):
    cause: str
    predicate: str
    time: float = 0.0
    detail: str = ""


def remarks(
    volume: Volume, claim: Object, volumes: Sequence[Volume], replicas: Set[str], now: float
) -> Iterator[Remark]:
    """`replicas` has the nodes of the machines with a replica, or is empty if that is unknown."""
    loss = volume.order.loss if volume.order else None
    if loss and loss.node != volume.owner and now - loss.time < RECENT:
        since, until = timestamps.format_time(loss.since), timestamps.format_time(loss.until + 1)
        detail = (
            f"What was written from {since} to {until} may be missing, and a database may name "
            "files from that time."
        )
        text = f"was started from its copy, because {machine_of(loss.node)} was lost. {detail}"
        yield Remark("recovered-from-copy", text, loss.time, detail)
    if why := _obstacle(volume, claim, volumes, replicas):
        yield Remark("order-obstacle", f"would wait for a person if its machine were lost: {why}")


def prospect(volume: Volume) -> str:
    """Return what a standing order means for a volume whose machine is down, or ""."""
    if not (order := volume.order) or not order.seconds or not volume.is_leased:
        return ""
    if order.is_outdated:
        return f", and its copy was over {durations.show(AGE_MAX)} old then, so it waits for you"
    return f", and it starts from its copy {durations.show(order.seconds)} after the loss"


def _obstacle(volume: Volume, claim: Object, volumes: Sequence[Volume], replicas: Set[str]) -> str:
    try:
        seconds = standing_orders.parse(meta.annotations(claim).get(WANTED, "off"))
    except ValueError as error:
        return f"its claim's annotation {WANTED} {error}"
    if not seconds or volume.record is None or (volume.roles and volume.roles.standbys):
        return ""
    if not volume.record.is_copied:
        return "it gets no copies"
    for other in (each for each in volumes if each.name in volume.record.together):
        if not (other.order and other.order.seconds and other.record and other.record.is_copied):
            return f"it is used with {other}, which needs copies and {WANTED} too"
    if replicas and len(replicas) < MACHINES_MIN:
        return f"a takeover needs {MACHINES_MIN} machines with replicas"
    for node in filter(None, [volume.owner, volume.holder]):
        if replicas and node not in replicas:
            return f"it or its copy is on {machine_of(node)}, which has no replica"
    return ""
