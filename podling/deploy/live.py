"""A snapshot of the Kubernetes objects in a project's namespace, with methods to
query them. Pure.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from podling.deploy import model, own_objects
from podling.kube import kinds
from podling.kube.deployments import revisions
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, meta, pod_state
from podling.kube.objects.meta import Object

CLAIM = kinds.PERSISTENT_VOLUME_CLAIM
Key = tuple[Kind, str]


def key(obj: Object) -> Key:
    return own_objects.kind_of(obj), meta.name(obj)


@dataclass(frozen=True, slots=True)
class Live:
    project: str
    listed: Mapping[Kind, Sequence[Object]]
    """All objects in the namespace, by kind. Of the Events, only the warnings are included."""

    def all(self, kind: Kind) -> Sequence[Object]:
        return self.listed.get(kind, ())

    def own(self, kind: Kind) -> dict[str, Object]:
        """Return the objects of this kind that `podling deploy` has made, by name."""
        return {meta.name(it): it for it in self.all(kind) if own_objects.is_own(it, self.project)}

    def service(self, name: str) -> Object:
        """Return the Deployment of the service that a user has named. Raises ProjectError."""
        found = self.own(kinds.DEPLOYMENT)
        if model.service_name(name) in self.own(kinds.JOB) | self.own(kinds.CRON_JOB):
            raise model.ProjectError(
                f"{name} is a job, and keeps no pod running; to run its command now, use: "
                f"podling project run {self.project} {name} -- COMMAND"
            )
        if not found:
            raise model.ProjectError(f"{self.project} runs no service; see: podling project list")
        if model.service_name(name) not in found:
            raise model.ProjectError(
                f"{self.project} runs no service {name}; choose from: {', '.join(found)}"
            )
        return found[model.service_name(name)]

    def revisions(self, deployment: Object) -> list[Object]:
        """Return a Deployment's ReplicaSets, newest first."""
        found = (it for it in self.all(kinds.REPLICA_SET) if meta.is_controlled_by(it, deployment))
        return sorted(found, key=revisions.revision_of, reverse=True)

    def pods(self, workload: Object) -> list[Object]:
        """Return the pods of a Job, or the active ones of a Deployment's current template."""
        pods = self.all(kinds.POD)
        if workload["kind"] == "Job":
            return [each for each in pods if meta.is_controlled_by(each, workload)]
        owner = revisions.find_new(workload, self.revisions(workload))
        active = filter(pod_state.is_active, pods)
        return [each for each in active if owner and meta.is_controlled_by(each, owner)]

    def warnings(self, pod: Object, reason: str) -> list[Object]:
        about = (it for it in self.all(kinds.EVENT) if it.get("reason") == reason)
        return [each for each in about if each["involvedObject"].get("uid") == meta.uid(pod)]

    def migrations(self) -> list[str]:
        """Return the names of the project's Jobs, such as database migrations, that may still be
        running.

        The snapshot must include both Jobs and pods.
        """
        return [name for name, job in self.own(kinds.JOB).items() if self._may_work(job)]

    def _may_work(self, job: Object) -> bool:
        # A status may be out of date, so a Job counts as idle only if none of its pods can start.
        return not has_ended(job) and not all(map(_is_stuck, self.pods(job)))


def has_ended(job: Object) -> bool:
    return any(conditions.status_of(job, each) == "True" for each in ("Complete", "Failed"))


def _is_stuck(pod: Object) -> bool:
    statuses = pod.get("status", {}).get("containerStatuses") or [{}]
    reason = statuses[0].get("state", {}).get("waiting", {}).get("reason")
    return not pod_state.node_name(pod) or reason not in (None, "ContainerCreating")
