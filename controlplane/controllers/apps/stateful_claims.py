"""Decides on the PersistentVolumeClaims of a StatefulSet's pods, and their retention. Pure.

Each claim belongs to an ordinal and is created before its pod, so a recreated pod finds its data. A
retention policy of Delete is implemented as an owner reference, which lets garbage collection
delete the claim. The owner is the set (`whenDeleted`), or the pod that scaling down deletes
(`whenScaled`).

Source: the Kubernetes document "StatefulSets: PersistentVolumeClaim retention".
"""

from podling.controlplane.controllers.apps import stateful_pods
from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

DELETE = "Delete"


def claims(stateful_set: Object, pod: Object) -> list[Object]:
    """Return the claims to create for `pod` from the set's `volumeClaimTemplates`."""
    selected = (stateful_set["spec"].get("selector") or {}).get("matchLabels") or {}
    made = []
    for template in stateful_set["spec"].get("volumeClaimTemplates") or ():
        metadata = {
            **meta.metadata(template),
            "name": stateful_pods.claim_name(template, meta.name(pod)),
            "namespace": meta.namespace(stateful_set),
            "labels": {**meta.labels(template), **selected},
        }
        made.append(
            {
                "apiVersion": "v1",
                "kind": kinds.PERSISTENT_VOLUME_CLAIM.kind,
                "metadata": metadata,
                "spec": template["spec"],
            }
        )
    return made


def owner_references(stateful_set: Object, pod: Object, claim: Object) -> list[Object]:
    """Return the owner references that `claim` should have under the set's retention policy."""
    known = meta.owner_references(claim)
    ours = [one for one in known if _is_to(one, stateful_set) or _is_to(one, pod)]
    if any(one.get("uid") not in (meta.uid(stateful_set), meta.uid(pod)) for one in ours):
        return list(known)  # of an earlier set or pod of that name: garbage collection's
    others = [one for one in known if one not in ours]
    if any(one.get("controller") for one in others):
        return others
    policy = _policy(stateful_set)
    number = stateful_pods.ordinal(stateful_set, pod)
    if number not in stateful_pods.ordinals(stateful_set) and policy.get("whenScaled") == DELETE:
        return [*others, meta.controller_reference(pod)]
    if policy.get("whenDeleted") == DELETE:
        return [*others, meta.controller_reference(stateful_set)]
    return others


def is_stale(stateful_set: Object, pod: Object, claim: Object) -> bool:
    """Whether the claim is waiting to be garbage collected with a predecessor of the new `pod`."""
    owners = meta.owner_references(claim)
    return _policy(stateful_set).get("whenScaled") == DELETE and any(
        _is_to(one, pod) for one in owners
    )


def is_contested(stateful_set: Object, pod: Object, claim: Object) -> bool:
    """Whether another controller of the claim keeps the retention policy from deleting it."""
    controller = meta.controller_of(claim)
    return (
        DELETE in _policy(stateful_set).values()
        and controller is not None
        and controller["uid"] not in (meta.uid(stateful_set), meta.uid(pod))
    )


def _policy(stateful_set: Object) -> Object:
    return stateful_set["spec"].get("persistentVolumeClaimRetentionPolicy") or {}


def _is_to(reference: Object, obj: Object) -> bool:
    return reference.get("kind") == obj["kind"] and reference.get("name") == meta.name(obj)
