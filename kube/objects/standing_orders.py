"""The record of a user's order to start a volume from its copy when its machine is lost. Pure.

The user annotates the claim. The copy controller repeats that on the PersistentVolume, with a label
that the agents watch. They keep the volume under a lease whose grantor has the copy. That one
revokes the lease once it has expired for long enough, and the controller then recovers the volume.
"""

import math
from typing import Final

import msgspec

from podling.aiokit.timing import durations
from podling.kube.objects import meta, volume_lease
from podling.kube.objects.meta import Object

WANTED: Final = "podling.io/recover-after"
"""The annotation of a claim, with a duration or `off`."""
ANNOTATION: Final = "podling.io/standing-order"
"""Also the label of the PersistentVolumes that have this annotation."""
FORMAT: Final = 1
SECONDS_MIN: Final = 10.0
VALUES: Final = f"`off`, or a duration of {SECONDS_MIN:g}s or more, such as 1m"
AGE_MAX: Final = 300.0
"""A copy that was older than this when its volume was lost waits for a person."""
MACHINES_MIN: Final = 3
"""The machines with replicas that are needed for a quorum to outlast the volume's machine."""
TERM_PREFIX: Final = "order-"
"""Tells the leases of standing orders from those of databases."""


class Loss(msgspec.Struct, frozen=True):
    """The loss of a volume's machine, as the holder of its copy has seen it, in Unix times."""

    node: str
    time: float
    """When the holder decided on it."""
    since: float
    """The copy has all writes before this time."""
    until: float
    """The volume's pods had stopped by this time."""


class Order(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    format: int
    seconds: float = 0.0
    """For how long the volume's machine must be silent, or 0 if the order was withdrawn."""
    loss: Loss | None = None
    """The last one for which a lease was revoked."""
    is_outdated: bool = False
    """Whether the machine is lost now, and the copy is too old to start by itself."""


def parse(text: str) -> float:
    """Return the seconds of an order, or 0 for `off`. Raises ValueError."""
    if text == "off":
        return 0.0
    if not durations.is_between(text, SECONDS_MIN, math.inf):
        raise ValueError(f"must be {VALUES}")
    return durations.parse(text)


def wanted(claim: Object) -> float:
    """Return the seconds that a claim asks for, or 0. A malformed value orders nothing."""
    try:
        return parse(meta.annotations(claim).get(WANTED, "off"))
    except ValueError:
        return 0.0


def of(volume: Object) -> Order:
    try:
        return msgspec.json.decode(meta.annotations(volume)[ANNOTATION], type=Order)
    except KeyError, msgspec.DecodeError:
        return Order(format=FORMAT)


def has_lease(volume: Object) -> bool:
    return volume_lease.of(volume).term.startswith(TERM_PREFIX)


def is_forfeited(volume: Object) -> bool:
    """Return whether the volume's node has lost it to the holder of its copy."""
    return has_lease(volume) and volume_lease.of(volume).is_revoked


def changed(volume: Object, **fields: object) -> Object:
    """Return the PersistentVolume with these fields in its order, or without a useless one."""
    order = msgspec.structs.replace(of(volume), **fields)
    labels = {k: v for k, v in meta.labels(volume).items() if k != ANNOTATION}
    annotations = {k: v for k, v in meta.annotations(volume).items() if k != ANNOTATION}
    if order.seconds or has_lease(volume):
        labels[ANNOTATION], annotations[ANNOTATION] = "", msgspec.json.encode(order).decode()
    elif ANNOTATION not in meta.annotations(volume):
        return volume
    metadata = {"labels": labels, "annotations": annotations}
    return {**volume, "metadata": {**meta.metadata(volume), **metadata}}
