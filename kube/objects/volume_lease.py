"""The record of the lease under which a volume's pods run while another machine may take over.

It is an annotation of the PersistentVolume, so that one update can compare and change it together
with the volume's other records. The volume's owner *holds* the lease. It is renewed by the
*grantor*, which is the only node that may take over, or else by an update of this record, which
needs the quorum. Pure.
"""

from typing import Final

import msgspec

from podling.kube.objects import meta
from podling.kube.objects.meta import Object

ANNOTATION: Final = "podling.io/lease"
FORMAT: Final = 1
CLOCK_MARGIN: Final = 1.05
"""How much longer than its duration a lease counts as valid on other machines."""


class Lease(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    format: int
    term: str = ""
    """A random ID of one agreement between a holder and a grantor, or "" if there is no lease."""
    grantor: str = ""
    seconds: float = 0.0
    """For how long a renewal is valid, counted from when the holder asked for it."""
    renewals: int = 0
    """A counter that makes each renewal by the quorum, and the end of a lease, a real update."""
    is_revoked: bool = False
    """Whether the grantor has begun to take over. The quorum then renews the lease no more."""


def of(volume: Object) -> Lease:
    """Return a PersistentVolume's lease, which has no `term` if there is none."""
    try:
        return msgspec.json.decode(meta.annotations(volume)[ANNOTATION], type=Lease)
    except KeyError, msgspec.DecodeError:
        return Lease(format=FORMAT)


def recorded(volume: Object, lease: Lease) -> Object:
    annotations = {**meta.annotations(volume), ANNOTATION: msgspec.json.encode(lease).decode()}
    return {**volume, "metadata": {**meta.metadata(volume), "annotations": annotations}}


def ended(volume: Object) -> Object:
    """Return the PersistentVolume without a lease. It always differs from `volume`."""
    return recorded(volume, Lease(format=FORMAT, renewals=of(volume).renewals + 1))


def revoked(volume: Object) -> Object:
    return recorded(volume, msgspec.structs.replace(of(volume), is_revoked=True))
