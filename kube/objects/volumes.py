"""Matches PersistentVolumes with PersistentVolumeClaims. Pure.

A volume names its claim in `spec.claimRef`, a claim names its volume in `spec.volumeName`, and a
user may write either one first. The binding controller and the scheduler both use this module.

Source: the Kubernetes document "Persistent Volumes"; k8s.io/component-helpers/storage/volume.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final

from podling.kube.objects import label_selectors, meta, quantity
from podling.kube.objects.meta import Object
from podling.kube.objects.node_selection import node_term
from podling.kube.objects.quantity import Quantity

BIND_COMPLETED: Final = "pv.kubernetes.io/bind-completed"
"""Annotation of a claim that has been bound. Such a claim never gets another volume."""
BOUND_BY_CONTROLLER: Final = "pv.kubernetes.io/bound-by-controller"
"""Annotation of a volume or claim whose binding was chosen by Kubernetes, not by a user."""
PROVISIONED_BY: Final = "pv.kubernetes.io/provisioned-by"
SELECTED_NODE: Final = "volume.kubernetes.io/selected-node"
"""Annotation of a claim that names the node where the scheduler wants its volume provisioned."""
STORAGE_PROVISIONER: Final = "volume.kubernetes.io/storage-provisioner"
CLASS_ANNOTATION: Final = "volume.beta.kubernetes.io/storage-class"
"""The beta annotation that preceded `storageClassName`."""

DEFAULT_MARKS: Final = (
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
)
"""The annotations that mark the default StorageClass when either is `true`."""
INDEX: Final = "volumes/claim-or-class"
"""Name of the volume informer's `by_claim_or_class` index, shared by controllers and scheduler."""
NO_PROVISIONER: Final = "kubernetes.io/no-provisioner"
WAIT_FOR_FIRST_CONSUMER: Final = "WaitForFirstConsumer"


def class_of(obj: Object) -> str:
    """Return the StorageClass name of a claim or volume; empty if it has none."""
    annotated = meta.annotations(obj).get(CLASS_ANNOTATION)
    return annotated if annotated is not None else obj["spec"].get("storageClassName") or ""


def claim_key(reference: Object) -> str:
    """`NAMESPACE/NAME` of the claim that a `claimRef` names."""
    return meta.join_key(reference.get("namespace", ""), reference.get("name", ""))


def by_claim_or_class(volume: Object) -> list[str]:
    """Index a volume by the key of the claim it is bound to or reserved for, or else by its
    class.
    """
    reference = volume["spec"].get("claimRef")
    return [claim_key(reference) if reference else class_of(volume)]


def default_of(classes: Iterable[Object], marks: Collection[str]) -> str:
    """Return the name of the newest class marked as default, with ties broken by name; empty if
    none.
    """
    marked = [
        each
        for each in sorted(classes, key=meta.name)
        if any(meta.annotations(each).get(mark) == "true" for mark in marks)
    ]
    newest = max(marked, key=lambda each: each["metadata"]["creationTimestamp"], default=None)
    return meta.name(newest) if newest else ""


def waits_for_consumer(storage_class: Object | None) -> bool:
    """Whether the class delays binding until the scheduler has chosen a node for the claim's
    pod.
    """
    mode = None if storage_class is None else storage_class.get("volumeBindingMode")
    return mode == WAIT_FOR_FIRST_CONSUMER


def claims_of(pod: Object) -> Iterator[tuple[str, str]]:
    """Yield (volume name, claim name) for each of the pod's volumes that uses a claim."""
    for volume in pod["spec"].get("volumes") or ():
        if (claim := volume.get("persistentVolumeClaim")) is not None:
            yield volume["name"], claim.get("claimName", "")
        elif volume.get("ephemeral") is not None:
            yield volume["name"], f"{meta.name(pod)}-{volume['name']}"


def is_bound(claim: Object) -> bool:
    """Whether the claim names a volume and its binding is complete."""
    return bool(claim["spec"].get("volumeName")) and BIND_COMPLETED in meta.annotations(claim)


def belongs_to(volume: Object, claim: Object) -> bool:
    """Whether the volume is bound to the claim, or reserved for a claim of that name."""
    reference = volume["spec"].get("claimRef") or {}
    return (
        reference.get("name") == meta.name(claim)
        and reference.get("namespace") == meta.namespace(claim)
        and reference.get("uid") in (None, "", meta.uid(claim))
    )


def bound_to(volume: Object, claim: Object) -> Object:
    """Return the volume with its `claimRef` set to the claim; the same object if it already is."""
    reference = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "name": meta.name(claim),
        "namespace": meta.namespace(claim),
        "uid": meta.uid(claim),
    }
    known = volume["spec"].get("claimRef") or {}
    if all(known.get(field) == reference[field] for field in ("name", "namespace", "uid")):
        return volume
    metadata = dict(meta.metadata(volume))
    if not belongs_to(volume, claim):
        metadata["annotations"] = {**meta.annotations(volume), BOUND_BY_CONTROLLER: "yes"}
    reference["resourceVersion"] = meta.resource_version(claim)
    return {**volume, "metadata": metadata, "spec": {**volume["spec"], "claimRef": reference}}


def claim_spec_for(volume: Object) -> Object:
    """Return the spec of a claim that asks for this volume."""
    return {
        "accessModes": volume["spec"]["accessModes"],
        "resources": {"requests": volume["spec"]["capacity"]},
        "storageClassName": class_of(volume),
        "volumeName": meta.name(volume),
    }


def capacity(volume: Object) -> Quantity:
    return quantity.parse((volume["spec"].get("capacity") or {}).get("storage", 0))


def requested(claim: Object) -> Quantity:
    resources = claim["spec"].get("resources") or {}
    return quantity.parse((resources.get("requests") or {}).get("storage", 0))


def mismatch(volume: Object, claim: Object) -> str:
    """Return upstream's reason why the claim cannot use this volume; empty if it can."""
    if meta.is_deleting(volume):
        return f'the volume is marked for deletion "{meta.name(volume)}"'
    if capacity(volume) < requested(claim):
        return "requested PV is too small"
    if class_of(volume) != class_of(claim):
        return "storageClassName does not match"
    if _attributes(volume) != _attributes(claim):
        return "volumeAttributesClassName does not match"
    if not same_mode(volume, claim):
        return "incompatible volumeMode"
    return "" if _has_access_modes(volume, claim) else "incompatible accessMode"


def same_mode(volume: Object, claim: Object) -> bool:
    """Whether the volume and the claim have the same `volumeMode` (Filesystem or Block)."""
    modes = {obj["spec"].get("volumeMode") or "Filesystem" for obj in (volume, claim)}
    return len(modes) == 1


def _attributes(obj: Object) -> str:
    return obj["spec"].get("volumeAttributesClassName") or ""


def _has_access_modes(volume: Object, claim: Object) -> bool:
    return set(claim["spec"].get("accessModes") or ()) <= set(volume["spec"]["accessModes"])


def best_match(
    claim: Object, volumes: Iterable[Object], taken: Collection[str] = ()
) -> Object | None:
    """Return the volume reserved for the claim, or else the smallest free volume that matches it.

    `taken` has the names of volumes that are promised to other claims.
    """
    selector = claim["spec"].get("selector")
    wanted = None if selector is None else label_selectors.readable(selector)
    found = []
    for volume in volumes:
        if meta.name(volume) in taken or not _suffices(volume, claim):
            continue
        if belongs_to(volume, claim):
            return volume
        if (
            _is_free(volume)
            and class_of(volume) == class_of(claim)
            and (wanted is None or wanted.matches(meta.labels(volume)))
        ):
            found.append(volume)
    # As in upstream, a volume with fewer access modes is preferred, whatever its size.
    return min(
        found,
        key=lambda each: (len(each["spec"]["accessModes"]), capacity(each), meta.name(each)),
        default=None,
    )


def _suffices(volume: Object, claim: Object) -> bool:
    """Whether the volume meets the requirements that apply even to a reserved one, which exclude
    class.
    """
    return (
        not meta.is_deleting(volume)
        and capacity(volume) >= requested(claim)
        and _attributes(volume) == _attributes(claim)
        and same_mode(volume, claim)
        and _has_access_modes(volume, claim)
    )


def _is_free(volume: Object) -> bool:
    phase = (volume.get("status") or {}).get("phase")
    return not volume["spec"].get("claimRef") and phase == "Available"


def is_reachable(volume: Object, node_name: str, labels: Mapping[str, str]) -> bool:
    """Whether the volume's node affinity allows this node."""
    required = (volume["spec"].get("nodeAffinity") or {}).get("required")
    if required is None:
        return True
    terms = map(node_term, required.get("nodeSelectorTerms") or ())
    return any(term.matches(node_name, labels) for term in terms)
