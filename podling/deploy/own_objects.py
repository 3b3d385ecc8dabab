"""The labels and annotations of the objects that a deploy makes, and functions to
read them. Pure.
"""

import base64
import hmac
from collections.abc import Mapping, Sequence

import orjson

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta, project_labels
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import WRITES

MANAGER = project_labels.MANAGER
MANAGED_BY = project_labels.MANAGED_BY
INSTANCE = project_labels.INSTANCE
NAME = "app.kubernetes.io/name"
RUN = "podling.io/run"
"""The annotation with a hash of a Job's pod template, so that an unchanged Job is not run again."""
SCHEDULE = "podling.io/schedule"
"""The annotation with a cron schedule on a Job in a release, which is applied as a CronJob."""
WORKLOADS = "Deployment", "Job"


class Secrets:
    """Makes a project's immutable Secrets, and names them by their content."""

    def __init__(self, project: str, salt: bytes, stored: Sequence[Object] = ()) -> None:
        """`salt` goes into each name's hash, so that a short value cannot be guessed from the name.

        If a Secret in `stored` has the same content, its name is used again.
        """
        self._project = project
        self._salt = salt
        self._stored = stored
        self.made: dict[str, Object] = {}

    def add(self, prefix: str, content: Mapping[str, bytes]) -> str:
        data = {key: base64.b64encode(each).decode() for key, each in sorted(content.items())}
        stored = (
            meta.name(each)
            for each in self._stored
            if meta.name(each).rpartition("-")[0] == prefix and each.get("data", {}) == data
        )
        digest = hmac.new(self._salt, orjson.dumps([prefix, data]), "sha256").hexdigest()
        name = next(stored, f"{prefix}-{digest[:12]}")
        self.made[name] = own(kinds.SECRET, self._project, name, immutable=True, data=data)
        return name


def kind_of(obj: Object) -> Kind:
    kind = kinds.find_kind(obj["apiVersion"], obj["kind"])
    assert kind is not None
    return kind


def is_own(obj: Object, project: str) -> bool:
    return project_labels.is_own(obj, project)


def container(workload: Object) -> Object:
    first: Object = workload["spec"]["template"]["spec"]["containers"][0]
    return first


def written(workload: Object) -> set[str]:
    """Return the names of the PersistentVolumeClaims that a Deployment or a Job mounts
    for writing.
    """
    labels = meta.labels(workload["spec"]["template"])
    return {each.removeprefix(WRITES) for each in labels if each.startswith(WRITES)}


def claim_paths(workload: Object) -> dict[str, str]:
    """Return where a workload's container mounts each of its claims."""
    volumes = workload["spec"]["template"]["spec"].get("volumes", ())
    claims = {it["name"]: it.get("persistentVolumeClaim", {}).get("claimName") for it in volumes}
    mounts = container(workload).get("volumeMounts", ())
    return {claim: each["mountPath"] for each in mounts if (claim := claims[each["name"]])}


def own(kind: Kind, project: str, name: str, **fields: object) -> Object:
    """Return a new Kubernetes object with these fields, and with the labels that identify it as
    part of the project.
    """
    metadata: Object = {"name": name, "labels": project_labels.of(project)}
    if kind.namespaced:
        metadata["namespace"] = project
    return {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": metadata, **fields}


def literal(text: str) -> str:
    """Escape a text for a container's spec, so that Kubernetes does not expand
    `$(NAME)` or `$$`.
    """
    return text.replace("$", "$$") if "$(" in text or "$$" in text else text


def present(**fields: object) -> Object:
    """Return the keyword arguments as a dictionary, without those whose values are
    empty or false.
    """
    return {name: value for name, value in fields.items() if value}
