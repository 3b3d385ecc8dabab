"""The limits of the pod templates that a project's user writes. Pure.

Only a node knows which names are mapped on it and what a packed image contains, so it enforces the
rest for the pods with the annotation CONFINED.
"""

import posixpath
import re
from collections.abc import Collection, Iterator

from podling.controlplane.apiserver.admission.pod_security import policy, standards
from podling.controlplane.apiserver.admission.pod_security.findings import CONTAINER_LISTS
from podling.controlplane.apiserver.admission.project_limits import violations
from podling.controlplane.apiserver.admission.project_limits.violations import Violation
from podling.kube import pod_templates
from podling.kube.objects import compose_annotations as compose
from podling.kube.objects import first_request, meta, project_labels, project_users
from podling.kube.objects.meta import Object

_FIELDS = frozenset({
    "activeDeadlineSeconds", "affinity", "automountServiceAccountToken", "containers", "dnsPolicy",
    "enableServiceLinks", "hostAliases", "hostname", "imagePullSecrets", "initContainers",
    "nodeSelector", "os", "restartPolicy", "schedulerName", "securityContext",
    "shareProcessNamespace", "terminationGracePeriodSeconds", "topologySpreadConstraints",
    "volumes",
})  # fmt: skip
_VOLUMES = frozenset(
    {"name", "configMap", "downwardAPI", "emptyDir", "image", "persistentVolumeClaim", "secret"}
)
_WRITABLE = frozenset({"emptyDir", "persistentVolumeClaim"})
_RESOURCES = frozenset({"cpu", "ephemeral-storage", "memory"})
_KEYS = (
    *(compose.CODE_AT, compose.CODE_READ_ONLY, compose.FILL_VOLUMES, compose.MAY_COMPLETE),
    *(compose.SIGNAL_ALL, compose.OWN_NAMES, compose.USER, compose.ULIMITS),
    *(first_request.ANNOTATION, project_users.CONFINED, project_users.LIMITED),
    *(project_labels.AWAIT_ATTACH, project_labels.ONE_OFF),
    *(project_labels.TOGETHER, project_labels.WRITES, "batch.kubernetes.io/"),
)
_IMAGE_ID = re.compile(r"(sha\d+:)?[0-9a-f]{64,}")
_CODE = re.compile(r"(?:packed|built)\.podling\.internal/([^@]+)@[^@]+")
_OF_THE_KERNEL = re.compile(r"/+(dev(?!/shm(/|$))|proc|sys)(/.*)?")


def are_same(one: Object, other: Object) -> bool:
    """Return whether two pod templates are equal, apart from LIMITED and a
    ReplicaSet's hash label.
    """

    def plain(template: Object) -> Object:
        labels = dict(meta.labels(template))
        labels.pop("pod-template-hash", None)
        notes = {k: v for k, v in meta.annotations(template).items() if k != project_users.LIMITED}
        metadata = {"labels": labels, "annotations": notes}
        return {"metadata": metadata, "spec": template.get("spec") or {}}

    return pod_templates.are_equivalent(plain(one), plain(other))


def of_metadata(template: Object) -> Iterator[Violation]:
    return violations.of_metadata(template, _KEYS)


def of_spec(template: Object, project: str) -> Iterator[Violation]:
    spec = template["spec"]
    yield from of_access(template)
    for field in sorted(spec.keys() - _FIELDS):
        if spec[field] or field == "hostUsers":
            yield Violation(f"spec.{field}", "set this field")
    if spec.get("automountServiceAccountToken") is not False:
        action = "give a pod a token for the API; set this field to false"
        yield Violation("spec.automountServiceAccountToken", action)
    if any(map(_names_namespaces, (spec.get("affinity") or {}).values())):
        yield Violation("spec.affinity", "select the pods of other namespaces")
    for at, volume in enumerate(spec.get("volumes") or ()):
        if action := _of_image((volume.get("image") or {}).get("reference", ""), project):
            yield Violation(f"spec.volumes[{at}].image", action)
    writable = {it["name"] for it in spec.get("volumes") or () if _WRITABLE & it.keys()}
    for field in CONTAINER_LISTS:
        for at, container in enumerate(spec.get(field) or ()):
            for part, action in _of_container(container, project, writable):
                yield Violation(f"spec.{field}[{at}].{part}", action)


def of_access(pod: Object) -> Iterator[Violation]:
    """Yield the violations by which a process in a pod could reach outside the project.

    `pod` may also be a pod template.
    """
    for each in standards.violations(pod, policy.Standard(policy.BASELINE)):
        yield Violation("spec", f"use {each}")
    for at, volume in enumerate(pod["spec"].get("volumes") or ()):
        for kind in sorted(volume.keys() - _VOLUMES - {"hostPath"}):  # That is in the baseline.
            yield Violation(f"spec.volumes[{at}]", f"use a volume of the kind {kind}")


def _of_container(
    container: Object, project: str, writable: Collection[str]
) -> Iterator[Violation]:
    if action := _of_image(container.get("image", ""), project):
        yield Violation("image", action)
    resources = container.get("resources") or {}
    wanted = {*(resources.get("limits") or ()), *(resources.get("requests") or ())}
    for name in sorted(wanted - _RESOURCES):
        yield Violation("resources", f"use the resource {name}")
    for mount in container.get("volumeMounts") or ():
        if _OF_THE_KERNEL.fullmatch(posixpath.normpath(f"/{mount['mountPath']}")):
            yield Violation("volumeMounts", f"mount a volume at {mount['mountPath']}")
        if mount.get("mountPropagation") not in (None, "None"):
            yield Violation("volumeMounts", "use mount propagation")
        # Without root, another container could swap it for a link to a path of the machine.
        if mount["name"] in writable and (mount.get("subPath") or mount.get("subPathExpr")):
            yield Violation("volumeMounts", "mount a subPath of a volume that can be written to")


def _of_image(image: str, project: str) -> str:
    if _IMAGE_ID.fullmatch(image):
        return "name an image by its ID, which could be that of another project's code"
    is_own = (found := _CODE.fullmatch(image)) and found[1] == project
    if ".podling.internal" in image.lower() and not is_own:
        return f"use {image}, which is not the code of {project}"
    return ""


def _names_namespaces(affinity: Object) -> bool:
    """Return whether an affinity selects pods of other namespaces.

    Anti-affinity to those pods would also keep them off this pod's node.
    """
    terms = (each.get("podAffinityTerm", each) for it in _lists(affinity) for each in it)
    return any(it.get("namespaces") or it.get("namespaceSelector") is not None for it in terms)


def _lists(affinity: Object | None) -> list[list[Object]]:
    return [each for each in (affinity or {}).values() if isinstance(each, list)]
