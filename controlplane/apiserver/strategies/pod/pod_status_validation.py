"""Validation of the pod status that a kubelet reports.

Source: kube-apiserver's `ValidatePodStatusUpdate`, texts included.
"""

from podling.controlplane.apiserver.strategies.base import new_errors
from podling.controlplane.apiserver.strategies.validation import ip_validation, rules
from podling.controlplane.apiserver.strategies.validation.metadata_validation import IMMUTABLE
from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
    check,
    forbidden,
    matches,
    one_of,
    required,
    under,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    between,
    longest,
    not_empty,
    required_value,
    unique,
    value,
    values,
)
from podling.controlplane.apiserver.strategies.validation.values_validation import dns_label
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import containers_with_paths

#: Maps each status list to its container list. Ephemeral containers never restart.
_STATUSES = {
    "containerStatuses": "containers",
    "initContainerStatuses": "initContainers",
    "ephemeralContainerStatuses": "",
}


def validate_pod_status(new: Object, old: Object) -> list[FieldError]:
    status, before = new.get("status") or {}, old.get("status") or {}
    errors = check(_RULES, status, "status") + _claim_errors(status, old.get("spec") or {})
    errors += _validate_entries(status, old.get("spec") or {})
    errors += new_errors(_device_name_errors, new, old)
    if status.get("qosClass") != before.get("qosClass"):
        errors.append(FieldError.invalid("status.qosClass", status.get("qosClass"), IMMUTABLE))
    nominated = status.get("nominatedNodeName")
    if nominated and nominated != before.get("nominatedNodeName"):
        path = "status.nominatedNodeName"
        texts = names.dns_subdomain_errors(nominated)
        errors += [FieldError.invalid(path, nominated, text) for text in texts]
        if value_at(old, "spec.nodeName"):
            text = "may not be set on pods that are already bound to a node"
            errors.append(FieldError.forbidden(path, text))
    return errors + _transition_errors(status, before, old.get("spec") or {})


def _generation(status: Object, path: str) -> list[FieldError]:
    observed = status.get("observedGeneration") or 0
    if observed >= 0:
        return []
    text = "must be a non-negative integer"
    return [FieldError.invalid(f"{path}.observedGeneration", observed, text)]


def _addresses(single: str) -> Rule:
    """Return the rule for a list such as `podIPs`, whose first entry must equal `podIP`."""

    def rule(status: Object, path: str) -> list[FieldError]:
        listed, where = status.get(f"{single}s") or [], f"{path}.{single}s"
        errors = []
        for index, entry in enumerate(listed):
            errors += ip_validation.address(entry.get("ip") or "", f"{where}[{index}]")
        families = {":" in (entry.get("ip") or "") for entry in listed}
        if len(listed) > len(families):
            text = "may specify no more than one IP for each IP family"
            errors.append(FieldError.invalid(where, listed, text))
        if listed and status.get(single, "") != listed[0].get("ip", ""):
            text = f"must be equal to `{single}`"
            errors.append(FieldError.invalid(f"{where}[0].ip", listed[0].get("ip"), text))
        return errors

    return rule


def _claim_errors(status: Object, spec: Object) -> list[FieldError]:
    known = {claim.get("name") for claim in spec.get("resourceClaims") or ()}
    text = "must match the name of an entry in `spec.resourceClaims`"
    return [
        FieldError.invalid(f"status.resourceClaimStatuses[{index}].name", claim.get("name"), text)
        for index, claim in enumerate(status.get("resourceClaimStatuses") or ())
        if claim.get("name") not in known
    ]


_RULES = (_generation, _addresses("podIP"), _addresses("hostIP"))


_ID = between(0, 2**31 - 1, "must be between 0 and 2147483647, inclusive")
_USER = under("user.linux", value("uid", _ID), value("gid", _ID), values("supplementalGroups", _ID))
_HEALTH = rules.each(
    "allocatedResourcesStatus",
    rules.each(
        "resources",
        one_of("health", "Healthy", "Unhealthy", "Unknown"),
        value("message", not_empty("must be non-empty if specified"), longest(1024)),
    ),
    unique("resources", "resourceID"),
)
_NO_HEALTH = forbidden("must not be specified in container status", "allocatedResourcesStatus")
_CLAIM_NAME = matches("resourceClaimName", names.dns_subdomain_errors)
_CLAIMS = rules.each("resourceClaimStatuses", _CLAIM_NAME), unique("resourceClaimStatuses", "name")
_SYSTEM_CONDITIONS = frozenset(
    {"ContainersReady", "Initialized", "PodReadyToStartContainers", "PodScheduled", "Ready"}
)


def _validate_entries(status: Object, spec: Object) -> list[FieldError]:
    """Validate conditions and list entries, skipping absent fields because status writes are
    hot.
    """
    errors = []
    for index, condition in enumerate(status.get("conditions") or ()):
        kind = condition.get("type", "")
        if kind not in _SYSTEM_CONDITIONS or condition.get("observedGeneration", 0) < 0:
            path, texts = f"status.conditions[{index}]", names.qualified_name_errors(kind)
            errors += [FieldError.invalid(f"{path}.type", kind, text) for text in texts]
            errors += _generation(condition, path)
    for field, containers in _STATUSES.items():
        for index, one in enumerate(status.get(field) or ()):
            if "user" in one or "allocatedResourcesStatus" in one:
                health = _HEALTH if containers else _NO_HEALTH
                errors += check((_USER, health), one, f"status.{field}[{index}]")
    if "resourceClaimStatuses" in status:
        errors += check(_CLAIMS, status, "status")
    if (claim := status.get("extendedResourceClaimStatus")) is not None:
        errors += _extended_claim_errors(claim, spec)
    return errors


def _device_name_errors(pod: Object) -> list[FieldError]:
    """Check that the statuses of devices name what their containers have asked for."""
    errors = []
    for field, kind in _STATUSES.items():
        for index, status in enumerate((pod.get("status") or {}).get(field) or ()):
            for place, device in enumerate(status.get("allocatedResourcesStatus") or ()):
                path = f"status.{field}[{index}].allocatedResourcesStatus[{place}].name"
                name = device.get("name", "")
                errors += [
                    FieldError.invalid(path, name, text)
                    for container in pod["spec"].get(kind) or ()
                    if container["name"] == status.get("name")
                    and (text := _unknown_resource(name, container.get("resources") or {}))
                ]
    return errors


def _unknown_resource(name: str, resources: Object) -> str:
    text = "must match one of the container's resource"
    if not name.startswith("claim:"):
        return "" if name in (resources.get("requests") or ()) else f"{text} requests"
    for claim in resources.get("claims") or ():
        if name == f"claim:{claim.get('name')}/{claim.get('request') or ''}".removesuffix("/"):
            return ""
    forms = "'claim:<claimName>/<request>' or 'claim:<claimName>' if request is empty"
    return f"{text} claims in a format {forms}"


def _extended_claim_errors(claim: Object, spec: Object) -> list[FieldError]:
    known = {one.get("name") for one, _ in containers_with_paths(spec, "spec")}
    unknown = "must match the name of an entry in spec.initContainers.name or spec.containers.name"
    mapping = (
        matches("containerName", lambda name: [] if name in known else [unknown]),
        required_value("requestName", dns_label),
    )
    checks = (
        required("requestMappings", "at least one request mapping is required"),
        rules.each("requestMappings", *mapping),
        unique("requestMappings"),
        required("resourceClaimName"),
        _CLAIM_NAME,
    )
    return check(checks, claim, "status.extendedResourceClaimStatus")


def _transition_errors(status: Object, before: Object, spec: Object) -> list[FieldError]:
    """Reject a status in which a terminated container that cannot restart runs again."""
    text = "may not be transitioned to non-terminated state"
    errors = []
    for field, kind in _STATUSES.items():
        containers = {each.get("name"): each for each in spec.get(kind) or ()}
        now = {each.get("name"): each for each in status.get(field) or ()}
        for index, old in enumerate(before.get(field) or ()):
            name, ended = old.get("name"), value_at(old, "state.terminated")
            if ended is None or name not in now or value_at(now[name], "state.terminated"):
                continue
            container = containers.get(name)
            if container is None or not _may_restart(container, spec, ended.get("exitCode", 0)):
                errors.append(FieldError.forbidden(f"status.{field}[{index}].state", text))
    return errors


def _may_restart(container: Object, spec: Object, exit_code: int) -> bool:
    if any(
        rule.get("action") == "RestartAllContainers"
        for field in ("initContainers", "containers")
        for other in spec.get(field) or ()
        for rule in other.get("restartPolicyRules") or ()
    ):
        return True
    for rule in container.get("restartPolicyRules") or ():
        codes = rule.get("exitCodes") or {}
        if (exit_code in (codes.get("values") or ())) == (codes.get("operator") == "In"):
            return True
    policy = container.get("restartPolicy") or spec.get("restartPolicy")
    return policy == "Always" or (policy == "OnFailure" and exit_code != 0)
