"""Validation of a pod spec, in a Pod and in a template."""

from podling.controlplane.apiserver.strategies.pod.container_validation import (
    PodContext,
    validate_containers,
)
from podling.controlplane.apiserver.strategies.pod.pod_annotation_validation import (
    validate_pod_annotations,
)
from podling.controlplane.apiserver.strategies.pod.pod_network_validation import validate_network
from podling.controlplane.apiserver.strategies.pod.pod_os_validation import validate_system
from podling.controlplane.apiserver.strategies.pod.security_annotations import (
    validate_profiles_match,
)
from podling.controlplane.apiserver.strategies.pod.security_validation import validate_pod_security
from podling.controlplane.apiserver.strategies.pod.volume_validation import validate_volumes
from podling.controlplane.apiserver.strategies.pod.windows_validation import (
    validate_windows_options,
)
from podling.controlplane.apiserver.strategies.validation import values_validation
from podling.controlplane.apiserver.strategies.validation.affinity_validation import (
    validate_affinity,
    validate_spreading,
)
from podling.controlplane.apiserver.strategies.validation.metadata_validation import (
    validate_labels,
    validate_template_metadata,
)
from podling.controlplane.apiserver.strategies.validation.resource_validation import (
    container_resource,
    validate_amounts,
    validate_pod_level_resources,
)
from podling.controlplane.apiserver.strategies.validation.rules import (
    check,
    matches,
    maybe_one_of,
    recent,
)
from podling.controlplane.apiserver.strategies.validation.toleration_validation import (
    validate_tolerations,
)
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

RESTART_POLICIES = ("Always", "Never", "OnFailure")
DNS_POLICIES = ("ClusterFirst", "ClusterFirstWithHostNet", "Default", "None")
MAX_DEADLINE = 2**31 - 1
_CLAIM_SOURCES = ("resourceClaimName", "resourceClaimTemplateName")
_SUBDOMAINS = ("serviceAccountName", "nodeName", "priorityClassName")
_DEADLINE_TEXT = f"must be between 1 and {MAX_DEADLINE}, inclusive"


def validate_pod_template(template: Object, path: str) -> list[FieldError]:
    """Validate a PodTemplateSpec."""
    spec = template.get("spec") or {}
    errors = validate_template_metadata(template, path)
    errors += validate_pod_annotations(template, f"{path}.annotations")
    errors += validate_pod_spec(spec, f"{path}.spec", is_pod=False)
    errors += validate_profiles_match(template, f"{path}.spec")
    if spec.get("ephemeralContainers"):
        text = "ephemeral containers not allowed in pod template"
        errors.append(FieldError.forbidden(f"{path}.spec.ephemeralContainers", text))
    return errors


def validate_pod_spec(spec: Object, path: str, *, is_pod: bool) -> list[FieldError]:
    context = PodContext.of(spec, is_pod=is_pod)
    errors = validate_volumes(spec, path)
    errors += _validate_claims(spec, path)
    errors += validate_containers(path, context)
    errors += _validate_resources(spec, path)
    errors += validate_network(spec, path, is_pod=is_pod)
    for field, choices in (("restartPolicy", RESTART_POLICIES), ("dnsPolicy", DNS_POLICIES)):
        errors += values_validation.one_of(spec, field, choices, path)
    errors += validate_labels(spec.get("nodeSelector") or {}, f"{path}.nodeSelector")
    errors += validate_tolerations(spec, path)
    errors += _validate_names(spec, path)
    errors += validate_affinity(spec.get("affinity") or {}, f"{path}.affinity")
    constraints = spec.get("topologySpreadConstraints") or ()
    errors += validate_spreading(constraints, f"{path}.topologySpreadConstraints")
    deadline = spec.get("activeDeadlineSeconds")
    if deadline is not None and not 1 <= deadline <= MAX_DEADLINE:
        where = f"{path}.activeDeadlineSeconds"
        errors.append(FieldError.invalid(where, deadline, _DEADLINE_TEXT))
    errors += validate_pod_security(spec, path)
    errors += check(_RULES, spec, path)
    return errors + validate_system(spec, path)


def _validate_claims(spec: Object, path: str) -> list[FieldError]:
    """Validate the pod's `resourceClaims`."""
    errors: list[FieldError] = []
    seen: set[str] = set()
    for index, claim in enumerate(spec.get("resourceClaims") or ()):
        where, name = f"{path}.resourceClaims[{index}]", claim.get("name") or ""
        if name in seen and name:
            errors.append(FieldError.duplicate(f"{where}.name", name))
        else:
            errors += values_validation.required_dns_label(name, f"{where}.name")
        seen.add(name)
        given = [field for field in _CLAIM_SOURCES if claim.get(field) is not None]
        if len(given) > 1:
            text = (
                "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"
            )
            errors.append(FieldError.invalid(where, claim, text))
        elif not given:
            text = "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"
            errors.append(FieldError.invalid(where, claim, text))
        errors += [
            FieldError.invalid(f"{where}.{field}", claim[field], text)
            for field in given
            for text in names.dns_subdomain_errors(claim[field])
        ]
    return errors


def _validate_resources(spec: Object, path: str) -> list[FieldError]:
    """Validate the pod-level `resources` and the `overhead`."""
    resources, errors = spec.get("resources") or {}, []
    if resources.get("claims") is not None:
        text = "claims may not be set for Resources at pod-level"
        errors.append(FieldError.forbidden(f"{path}.resources.claims", text))
    if resources:
        errors += validate_pod_level_resources(spec, f"{path}.resources")
    errors += validate_amounts(spec.get("overhead") or {}, f"{path}.overhead", container_resource)
    return errors


def _gates(spec: Object, path: str) -> list[FieldError]:
    """Validate the pod's readiness gates and scheduling gates."""
    errors = []
    for index, gate in enumerate(spec.get("readinessGates") or ()):
        kind = gate.get("conditionType") or ""
        where = f"{path}.readinessGates[{index}].conditionType"
        errors += values_validation.qualified_name(kind, where)
    seen: set[str] = set()
    for index, gate in enumerate(spec.get("schedulingGates") or ()):
        name, where = gate.get("name") or "", f"{path}.schedulingGates[{index}]"
        errors += values_validation.qualified_name(name, where)
        if name in seen:
            errors.append(FieldError.duplicate(where, name))
        seen.add(name)
    return errors


_RULES = (
    _gates,
    validate_windows_options,
    maybe_one_of("preemptionPolicy", "Never", "PreemptLowerPriority"),
)


def _validate_names(spec: Object, path: str) -> list[FieldError]:
    """Validate the pod fields that name other objects or become DNS labels."""
    errors = []
    for field in _SUBDOMAINS:
        if value := spec.get(field):
            texts = names.dns_subdomain_errors(value)
            errors += [FieldError.invalid(f"{path}.{field}", value, text) for text in texts]
    if (name := spec.get("runtimeClassName")) is not None:
        found = matches("runtimeClassName", names.dns_subdomain_errors)(spec, path)
        errors += found if name else recent(found)
    for field in ("hostname", "subdomain"):
        if value := spec.get(field):
            errors += values_validation.dns_label(value, f"{path}.{field}")
    return errors
