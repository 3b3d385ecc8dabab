"""Finds the ReplicaSet of a Deployment's template, and numbers its revisions. Pure.

Every template that a Deployment ever had (up to its history limit) is a ReplicaSet, and the number
in the annotation `deployment.kubernetes.io/revision` orders them. Rolling back means writing an old
template into the Deployment: its old ReplicaSet is found again and gets the next number.

    template A          r-a revision 1
    template B          r-a revision 1, r-b revision 2
    template A again    r-b revision 2, r-a revision 3 (revision-history "1")

`kubectl rollout history|undo` read these annotations.
Source: the Kubernetes document "Deployments: rolling back", pkg/controller/deployment/util.
"""

import hashlib
from collections.abc import Iterable, Mapping, Sequence

import orjson

from podling.kube import pod_templates
from podling.kube.objects import generated_names, meta, names
from podling.kube.objects.meta import Object

HASH_LABEL = "pod-template-hash"
REVISION = "deployment.kubernetes.io/revision"
REVISION_HISTORY = "deployment.kubernetes.io/revision-history"
DESIRED_REPLICAS = "deployment.kubernetes.io/desired-replicas"
MAX_REPLICAS = "deployment.kubernetes.io/max-replicas"
ROLLBACK_TO = "deprecated.deployment.rollback.to"

MAX_HISTORY_CHARACTERS = 2000

#: Deployment annotations that are not copied to its ReplicaSets, as they describe no template.
NOT_COPIED = frozenset(
    {
        "kubectl.kubernetes.io/last-applied-configuration",
        REVISION,
        REVISION_HISTORY,
        DESIRED_REPLICAS,
        MAX_REPLICAS,
        ROLLBACK_TO,
    }
)


def template_hash(template: Object, collisions: int) -> str:
    """Return the pod-template-hash used in the names and labels of ReplicaSets.

    `collisions` is the number of times that the name was already taken.
    """
    text = orjson.dumps(template, option=orjson.OPT_SORT_KEYS) + str(collisions).encode()
    number = int.from_bytes(hashlib.sha256(text).digest()[:4], "big")
    return generated_names.spelled(number)


def has_template(replica_set: Object, template: Object) -> bool:
    """Whether a ReplicaSet has this template, ignoring the pod-template-hash label."""
    own, wanted = without_hash(replica_set["spec"]["template"]), without_hash(template)
    return own == wanted or pod_templates.are_equivalent(own, wanted)


def without_hash(template: Object) -> Object:
    metadata = dict(meta.metadata(template))
    labels = {name: value for name, value in meta.labels(template).items() if name != HASH_LABEL}
    metadata.pop("labels", None)
    metadata.pop("creationTimestamp", None)
    if labels:
        metadata["labels"] = labels
    return {**template, "metadata": metadata}


def find_new(deployment: Object, replica_sets: Iterable[Object]) -> Object | None:
    """Return the ReplicaSet of the Deployment's current template; the oldest if there are
    several.
    """
    template = deployment["spec"]["template"]
    every, exact = list(replica_sets), without_hash(template)
    # Nearly always one is equal, which saves normalizing all the old ones.
    matching = [one for one in every if without_hash(one["spec"]["template"]) == exact]
    matching = matching or [one for one in every if has_template(one, template)]
    return min(matching, key=age_order, default=None)


def age_order(obj: Object) -> tuple[str, str]:
    """Return a sort key that puts the oldest object first."""
    return meta.metadata(obj).get("creationTimestamp") or "", meta.name(obj)


def revision_of(obj: Object) -> int:
    try:
        return int(meta.annotations(obj).get(REVISION, "0"))
    except ValueError:
        return 0


def next_revision(old: Sequence[Object]) -> int:
    """Return the revision number for the current template, given the old ReplicaSets."""
    return max(map(revision_of, old), default=0) + 1


def annotations_for(
    deployment: Object, current: Mapping[str, str], revision: int
) -> dict[str, str]:
    """Return the current ReplicaSet's annotations: the Deployment's own, plus the revision.

    A previous revision number is kept in the revision-history annotation.
    """
    wanted = dict(current)
    for name, value in meta.annotations(deployment).items():
        if name not in NOT_COPIED:
            wanted[name] = value
    before = current.get(REVISION, "")
    if not before.isdigit():
        wanted[REVISION] = str(revision)
    elif int(before) < revision:
        wanted[REVISION] = str(revision)
        wanted[REVISION_HISTORY] = _append(current.get(REVISION_HISTORY, ""), before)
    return wanted


def _append(history: str, revision: str) -> str:
    entries = [entry for entry in history.split(",") if entry] + [revision]
    while len(",".join(entries)) > MAX_HISTORY_CHARACTERS:
        entries.pop(0)
    return ",".join(entries)


def sizes(desired: int, maximum: int) -> dict[str, str]:
    """Return the annotations that record the Deployment's size when a ReplicaSet was last
    scaled.
    """
    return {DESIRED_REPLICAS: str(desired), MAX_REPLICAS: str(maximum)}


def desired_replicas(replica_set: Object) -> int | None:
    """The annotation `desired-replicas` of the last scaling; None if unknown."""
    return _number(replica_set, DESIRED_REPLICAS)


def max_replicas(replica_set: Object) -> int | None:
    return _number(replica_set, MAX_REPLICAS)


def _number(replica_set: Object, annotation: str) -> int | None:
    text = meta.annotations(replica_set).get(annotation, "")
    return int(text) if text.isdigit() else None


def new_replica_set(
    deployment: Object, replicas: int, maximum: int, revision: int, collisions: int
) -> Object:
    """Return the ReplicaSet to create for a template that has none."""
    spec = deployment["spec"]
    digest = template_hash(spec["template"], collisions)
    prefix = meta.name(deployment)[: names.DNS_SUBDOMAIN_MAX - len(f"-{digest}")]
    template = {**spec["template"], "metadata": dict(meta.metadata(spec["template"]))}
    template["metadata"]["labels"] = {**meta.labels(spec["template"]), HASH_LABEL: digest}
    selector = dict(spec["selector"])
    selector["matchLabels"] = {**(selector.get("matchLabels") or {}), HASH_LABEL: digest}
    made: Object = {
        "replicas": replicas,
        "selector": selector,
        "template": template,
    }
    if wait := spec.get("minReadySeconds"):
        made["minReadySeconds"] = wait
    annotations = annotations_for(deployment, {}, revision)
    annotations |= sizes(spec.get("replicas", 1), maximum)
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {
            "name": f"{prefix}-{digest}",
            "namespace": meta.namespace(deployment),
            "labels": template["metadata"]["labels"],
            "annotations": annotations,
            "ownerReferences": [meta.controller_reference(deployment)],
        },
        "spec": made,
    }


def expired(deployment: Object, old: Sequence[Object]) -> list[Object]:
    """Return the old, empty ReplicaSets beyond the history limit, oldest revision first."""
    limit = deployment["spec"].get("revisionHistoryLimit")
    if limit is None:
        return []
    kept = [one for one in old if not meta.is_deleting(one)]
    surplus = sorted(kept, key=lambda one: (revision_of(one), age_order(one)))
    return [one for one in surplus[: max(0, len(kept) - limit)] if _is_empty(one)]


def _is_empty(replica_set: Object) -> bool:
    status = replica_set.get("status") or {}
    return (
        not replica_set["spec"].get("replicas")
        and not status.get("replicas")
        and status.get("observedGeneration", 0) >= meta.generation(replica_set)
    )
