"""Helpers for ResourceClaims and the pods that use them, shared by the scheduler and
controllers.
"""

from collections.abc import Iterator
from typing import Final

from podling.kube.objects.meta import Object

FINALIZER: Final = "resource.kubernetes.io/delete-protection"
"""The finalizer that a claim has for as long as it is allocated."""
MAX_CONSUMERS: Final = 256


def allocation(claim: Object) -> Object | None:
    found: Object | None = (claim.get("status") or {}).get("allocation")
    return found


def consumers(claim: Object) -> list[Object]:
    return (claim.get("status") or {}).get("reservedFor") or []


def reserved(claim: Object, pod_name: str, pod_uid: str) -> Object:
    """Return the claim with the pod added to `reservedFor`, or `claim` itself if it is already
    there.
    """
    if any(each["uid"] == pod_uid for each in consumers(claim)):
        return claim
    listed = [*consumers(claim), {"resource": "pods", "name": pod_name, "uid": pod_uid}]
    return {**claim, "status": {**(claim.get("status") or {}), "reservedFor": listed}}


def claims_of(pod: Object) -> Iterator[tuple[Object, str]]:
    """Each entry of `spec.resourceClaims` that needs a claim, and the name of that claim.

    The name is empty while the claim has not been created from its template.
    """
    for entry in pod["spec"].get("resourceClaims") or ():
        statuses = (pod.get("status") or {}).get("resourceClaimStatuses") or ()
        status = next((each for each in statuses if each["name"] == entry["name"]), None)
        name = entry.get("resourceClaimName") or (status or {}).get("resourceClaimName") or ""
        if name or status is None:
            yield entry, name
