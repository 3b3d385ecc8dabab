"""The labels that say how to restore a Deployment if the release that is being rolled out fails.
Pure.

`podling deploy` writes them together with the new template, and removes them once the release has
succeeded. They are labels because annotations would be copied to the ReplicaSets. This is format 1.

Going back only restores a revision that the Deployment already has. So whoever can write the labels
gains nothing that editing the Deployment would not give.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from podling.kube.deployments import revisions
from podling.kube.objects import meta
from podling.kube.objects.meta import Object

LEASE: Final = "podling-deploy"
"""The Lease in the project's namespace, which a running deploy holds."""
OUTCOME: Final = "podling.io/outcome"
"""The label of a release's ConfigMap that says whether its rollout has succeeded.

Once it is set to SUCCEEDED, the cluster no longer undoes the release.
"""
SUCCEEDED: Final = "succeeded"
COMPLETED: Final = "podling.io/completed"
"""The annotation with the time at which all pods of a Deployment last exited with status 0."""
RECREATE: Final[Object] = {"type": "Recreate"}
ROLLING: Final[Object] = {
    "type": "RollingUpdate",
    "rollingUpdate": {"maxUnavailable": 0, "maxSurge": "100%"},
}
_PREFIX: Final = "trial.podling.io/"
PENDING_REVISION: Final = f"{_PREFIX}revision"
"""The label of a Deployment with the pod-template-hash to restore if the current deploy fails."""
FAILED: Final = f"{_PREFIX}failed"
"""The label with the hash of the ReplicaSet that failed, after a Deployment has been restored.

That ReplicaSet is deleted once it has no pods, so that `kubectl rollout undo` does not return to
it.
"""


class PendingRelease(NamedTuple):
    """A release that has not succeeded yet, and what to restore a Deployment to if it fails.

    The names of the fields are part of the stored labels.
    """

    release: int
    revision: str = ""
    """The pod-template-hash to restore. A new Deployment has none, and is scaled to zero instead.
    """
    replicas: int = 0
    strategy: str = ""

    def labels(self) -> dict[str, str]:
        return {_PREFIX + name: str(value) for name, value in self._asdict().items()}


def record_name(release: int) -> str:
    return f"podling-release-{release}"


def of(deployment: Object) -> PendingRelease | None:
    release, revision, replicas, strategy = (
        meta.labels(deployment).get(_PREFIX + each, "") for each in PendingRelease._fields
    )
    if not (release.isdecimal() and replicas.isdecimal()):
        return None
    return PendingRelease(int(release), revision, int(replicas), strategy)


def ended(deployment: Object, failed: str = "") -> list[Object]:
    """Return the JSON patch that removes a Deployment's rollback labels once its release has
    succeeded or been undone.
    """
    labels = meta.labels(deployment).items()
    kept = {name: value for name, value in labels if not name.startswith(_PREFIX)}
    return [setting("/metadata/labels", kept | ({FAILED: failed} if failed else {}))]


def undone(deployment: Object, pending: PendingRelease, own: Sequence[Object]) -> list[Object]:
    """Return the JSON patch that restores a Deployment's template, strategy and replicas from
    before a pending release. `own` are the Deployment's ReplicaSets.
    """
    steps = [setting("/spec/replicas", pending.replicas)]
    for each in own:
        if hash_of(each) == pending.revision:
            steps += [
                setting("/spec/template", revisions.without_hash(each["spec"]["template"])),
                setting("/spec/strategy", RECREATE if pending.strategy == "Recreate" else ROLLING),
            ]
    return [*ended(deployment, hash_of(failed_revision(deployment, pending, own) or {})), *steps]


def failed_revision(
    deployment: Object, pending: PendingRelease, own: Sequence[Object]
) -> Object | None:
    others = [each for each in own if hash_of(each) != pending.revision]
    return revisions.find_new(deployment, others) if len(others) < len(own) else None


def hash_of(replica_set: Object) -> str:
    return meta.labels(replica_set).get(revisions.HASH_LABEL, "")


def is_complete(deployment: Object) -> bool:
    status, wanted = deployment.get("status", {}), deployment["spec"]["replicas"]
    counts = (status.get(each, 0) for each in ("replicas", "updatedReplicas", "availableReplicas"))
    return is_observed(deployment) and all(each == wanted for each in counts)


def completed_at(deployment: Object) -> str:
    """Return when a Deployment was scaled to zero because its pods had completed, or else ""."""
    return "" if deployment["spec"]["replicas"] else meta.annotations(deployment).get(COMPLETED, "")


def is_observed(deployment: Object) -> bool:
    seen: int = deployment.get("status", {}).get("observedGeneration", 0)
    return seen >= meta.generation(deployment)


def setting(path: str, value: object) -> Object:
    return {"op": "add", "path": path, "value": value}
