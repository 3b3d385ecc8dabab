"""Warnings about pod specs that are valid but probably do not do what their author expects.

Source: kube-apiserver's `GetWarningsForPod`; kubectl prints these in yellow.
"""

from collections.abc import Iterable, Iterator

from podling.controlplane.apiserver.strategies.pod.port_warnings import port_warnings
from podling.controlplane.apiserver.strategies.pod.security_annotations import profile_warnings
from podling.controlplane.apiserver.strategies.pod.volume_warnings import overlapping_paths
from podling.controlplane.apiserver.strategies.validation.resource_validation import parsed
from podling.kube.objects import meta, names
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import CONTAINER_LISTS
from podling.kube.objects.quantity import NANO

_NODE_LABELS = {
    "beta.kubernetes.io/arch": ("v1.14", "kubernetes.io/arch"),
    "beta.kubernetes.io/os": ("v1.14", "kubernetes.io/os"),
    "failure-domain.beta.kubernetes.io/region": ("v1.17", "topology.kubernetes.io/region"),
    "failure-domain.beta.kubernetes.io/zone": ("v1.17", "topology.kubernetes.io/zone"),
    "beta.kubernetes.io/instance-type": ("v1.17", "node.kubernetes.io/instance-type"),
}
"""For each deprecated node label, the version that deprecated it and its replacement."""
_ANNOTATIONS = {
    "scheduler.alpha.kubernetes.io/critical-pod": ("v1.16", "priorityClassName"),
    "security.alpha.kubernetes.io/sysctls": ("v1.11", "sysctls"),
    "security.alpha.kubernetes.io/unsafe-sysctls": ("v1.11", "sysctls"),
}
"""For each non-functional annotation, the version that disabled it and the field to use."""
_VOLUMES = {
    "photonPersistentDisk": "deprecated in v1.11, non-functional in v1.16+",
    "gitRepo": "deprecated in v1.11, and disabled by default in v1.33+",
    "scaleIO": "deprecated in v1.16, non-functional in v1.22+",
    "flocker": "deprecated in v1.22, non-functional in v1.25+",
    "storageos": "deprecated in v1.22, non-functional in v1.25+",
    "quobyte": "deprecated in v1.22, non-functional in v1.25+",
    "glusterfs": "deprecated in v1.25, non-functional in v1.26+",
    "cephfs": "deprecated in v1.28, non-functional in v1.31+",
    "rbd": "deprecated in v1.28, non-functional in v1.31+",
}
_NO_SELECTOR = "a null labelSelector results in matching no pod"
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


def pod_warnings(pod: Object) -> list[str]:
    """Return the warnings for a Pod (not a template)."""
    return [
        *pod_name_warnings(meta.name(pod), "the Pod's hostname"),
        *pod_template_warnings(pod, ""),
    ]


def pod_name_warnings(name: str, use: str = "Pod names and hostnames") -> list[str]:
    """Return warnings about the name of a pod, or of a workload that names its pods."""
    if not (texts := names.dns_label_errors(name)):
        return []
    return [
        f"metadata.name: this is used in {use}, which can result in surprising behavior; "
        f"a DNS label is recommended: [{' '.join(texts)}]"
    ]


def pod_template_warnings(template: Object, path: str) -> list[str]:
    """Return the warnings for a Pod, or for the pod template at `path`."""
    prefix = f"{path}." if path else ""
    spec, annotations = template.get("spec") or {}, meta.annotations(template)
    found = [*_label_warnings(spec, f"{prefix}spec"), *_selector_warnings(spec, f"{prefix}spec")]
    for name, (version, field) in _ANNOTATIONS.items():
        if name in annotations:
            found.append(
                f"{prefix}metadata.annotations[{name}]: non-functional in {version}+; "
                f'use the "{field}" field instead'
            )
    found += profile_warnings(template, f"{prefix}metadata.annotations")
    return [*found, *_spec_warnings(spec, f"{prefix}spec")]


def _spec_warnings(spec: Object, path: str) -> Iterator[str]:
    for index, volume in enumerate(spec.get("volumes") or ()):
        for source, text in _VOLUMES.items():
            if volume.get(source) is not None:
                yield f"{path}.volumes[{index}].{source}: {text}"
    yield from overlapping_paths(spec.get("volumes") or ())
    yield from _repeated(spec.get("hostAliases") or (), "ip", f"{path}.hostAliases")
    secrets = spec.get("imagePullSecrets") or ()
    yield from _repeated(secrets, "name", f"{path}.imagePullSecrets")
    for index, secret in enumerate(secrets):
        if not secret.get("name"):
            yield f'{path}.imagePullSecrets[{index}].name: invalid empty name ""'
    yield from _fractions(spec.get("overhead") or {}, f"{path}.overhead")
    for field in CONTAINER_LISTS:
        for index, container in enumerate(spec.get(field) or ()):
            where, resources = f"{path}.{field}[{index}]", container.get("resources") or {}
            for part in ("limits", "requests"):
                yield from _fractions(resources.get(part) or {}, f"{where}.resources.{part}")
            yield from _hidden_variables(container, where)
    yield from port_warnings(spec, path)
    if (spec.get("terminationGracePeriodSeconds") or 0) < 0:
        text = "must be >= 0; negative values are invalid and will be treated as 1"
        yield f"{path}.terminationGracePeriodSeconds: {text}"


def _repeated(items: Iterable[Object], field: str, path: str) -> Iterator[str]:
    seen = set()
    for index, item in enumerate(items):
        if item.get(field) in seen:
            yield f'{path}[{index}].{field}: duplicate {field} "{item.get(field)}"'
        seen.add(item.get(field))


def _fractions(amounts: Object, path: str) -> Iterator[str]:
    for resource in ("memory", "ephemeral-storage"):
        amount = amounts.get(resource)
        if amount is not None and parsed(amount).nanos % NANO:
            text = f'fractional byte value "{amount}" is invalid, must be an integer'
            yield f"{path}[{resource}]: {text}"


def _label_warnings(spec: Object, path: str) -> Iterator[str]:
    """Yield warnings about deprecated node labels in node selectors and affinity."""
    for label in spec.get("nodeSelector") or ():
        if text := _deprecation(label):
            yield f"{path}.nodeSelector[{label}]: {text}"
    if not (affinity := (spec.get("affinity") or {}).get("nodeAffinity")):
        return
    terms = [
        (f"{path}.affinity.nodeAffinity.{_REQUIRED}.nodeSelectorTerms[{index}]", term)
        for index, term in enumerate((affinity.get(_REQUIRED) or {}).get("nodeSelectorTerms") or ())
    ] + [
        (f"{path}.affinity.nodeAffinity.{_PREFERRED}[{index}].preference", wish.get("preference"))
        for index, wish in enumerate(affinity.get(_PREFERRED) or ())
    ]
    for where, term in terms:
        for index, expression in enumerate((term or {}).get("matchExpressions") or ()):
            if text := _deprecation(expression.get("key") or ""):
                yield f"{where}.matchExpressions[{index}].key: {expression['key']} is {text}"


def _deprecation(label: str) -> str:
    version, better = _NODE_LABELS.get(label, ("", ""))
    return f'deprecated since {version}; use "{better}" instead' if better else ""


def _selector_warnings(spec: Object, path: str) -> Iterator[str]:
    """Yield warnings about spread constraints and affinity terms, such as a missing selector."""
    for index, constraint in enumerate(spec.get("topologySpreadConstraints") or ()):
        where, key = f"{path}.topologySpreadConstraints[{index}]", constraint.get("topologyKey")
        if text := _deprecation(key or ""):
            yield f"{where}.topologyKey: {key} is {text}"
        if constraint.get("labelSelector") is None:
            yield f"{where}.labelSelector: {_NO_SELECTOR}"
    for field in ("podAffinity", "podAntiAffinity") if spec.get("affinity") else ():
        rules = spec["affinity"].get(field) or {}
        for index, term in enumerate(rules.get(_REQUIRED) or ()):
            if term.get("labelSelector") is None:
                yield f"{path}.affinity.{field}.{_REQUIRED}[{index}].labelSelector: {_NO_SELECTOR}"
        for index, wish in enumerate(rules.get(_PREFERRED) or ()):
            if (wish.get("podAffinityTerm") or {}).get("labelSelector") is None:
                where = f"{path}.affinity.{field}.{_PREFERRED}[{index}].podAffinityTerm"
                yield f"{where}.labelSelector: {_NO_SELECTOR}"


def _hidden_variables(container: Object, path: str) -> Iterator[str]:
    seen = set()
    for index, variable in enumerate(container.get("env") or ()):
        name, value = variable.get("name", ""), variable.get("value") or ""
        # A later value may well be built from the earlier one.
        if name in seen and (f"$({name})" not in value or value == f"$({name})"):
            yield (
                f'{path}.env[{index}]: hides previous definition of "{name}", '
                "which may be dropped when using apply"
            )
        seen.add(name)
