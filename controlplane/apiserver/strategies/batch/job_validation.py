"""Validation of a JobSpec, of a Job and in the template of a CronJob.

Source: kube-apiserver's `validateJobSpec`, texts included.
"""

from typing import Any

from podling.controlplane.apiserver.strategies.pod.pod_validation import validate_pod_template
from podling.controlplane.apiserver.strategies.validation import rules
from podling.controlplane.apiserver.strategies.validation.rules import (
    matches,
    maybe_one_of,
    not_negative,
    recent,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.values_validation import (
    domain_prefixed_path,
)
from podling.kube.objects import job_indexes, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.field_errors import OMIT_VALUE
from podling.kube.objects.meta import Object

INDEXED, NON_INDEXED = "Indexed", "NonIndexed"
ACTIONS = ("Count", "FailIndex", "FailJob", "Ignore")
OPERATORS = ("In", "NotIn")
STATUSES = ("False", "True", "Unknown")

MANY = 100_000
"""The completions above which the limits on failures are stricter; also the most parallelism."""
_FEW = 10_000
_MAX_RULES, _MAX_PATTERNS, _MAX_EXIT_CODES = 20, 20, 255
_MAX_MANAGER, _MAX_INDEXES = 63, 64 * 1024
_PER_INDEX = "completions are above 100000 and used with backoff limit per index"

_RULES = (
    not_negative(
        "parallelism", "completions", "activeDeadlineSeconds", "backoffLimit",
        "ttlSecondsAfterFinished", "backoffLimitPerIndex", "maxFailedIndexes",
    ),
    maybe_one_of("completionMode", NON_INDEXED, INDEXED),
)  # fmt: skip


def validate_job_spec(spec: Object, path: str) -> list[FieldError]:
    """Validate a JobSpec except for its selector, which a CronJob's template does not have."""
    errors = rules.check(_RULES, spec, path)
    if spec.get("maxFailedIndexes") is not None and spec.get("backoffLimitPerIndex") is None:
        text = "when maxFailedIndexes is specified"
        errors.append(FieldError.required(f"{path}.backoffLimitPerIndex", text))
    errors += _validate_manager(spec.get("managedBy"), f"{path}.managedBy")
    errors += _validate_indexed(spec, path)
    errors += _validate_failure_policy(spec, f"{path}.podFailurePolicy")
    errors += _validate_success_policy(spec, f"{path}.successPolicy")
    failed_only = spec.get("podFailurePolicy") is not None
    choices = ("Failed",) if failed_only else ("Failed", "TerminatingOrFailed")
    errors += maybe_one_of("podReplacementPolicy", *choices)(spec, path)
    errors += validate_pod_template(spec.get("template") or {}, f"{path}.template")
    return errors + _validate_restart(spec, f"{path}.template.spec.restartPolicy")


def _validate_manager(manager: str | None, path: str) -> list[FieldError]:
    """Validate `managedBy`, a controller's name such as `example.com/queue`."""
    if manager is None:
        return []
    errors = domain_prefixed_path(manager, path) if manager else [FieldError.required(path)]
    if len(manager) > _MAX_MANAGER:
        errors.append(FieldError.too_long(path, _MAX_MANAGER))
    return errors


def _validate_indexed(spec: Object, path: str) -> list[FieldError]:
    if spec.get("completionMode") != INDEXED:
        fields = ("backoffLimitPerIndex", "maxFailedIndexes")
        return [
            FieldError.invalid(f"{path}.{field}", spec[field], "requires indexed completion mode")
            for field in fields
            if spec.get(field) is not None
        ]
    completions, failures = spec.get("completions"), spec.get("maxFailedIndexes")
    errors = []
    if completions is None:
        text = f"when completion mode is {INDEXED}"
        errors.append(FieldError.required(f"{path}.completions", text))
    errors += _at_most(spec, "parallelism", MANY, f" when completion mode is {INDEXED}", path)
    if completions is not None and (failures or 0) > completions:
        text = "must be less than or equal to completions"
        errors.append(FieldError.invalid(f"{path}.maxFailedIndexes", failures, text))
    errors += _at_most(spec, "maxFailedIndexes", MANY, "", path)
    if (completions or 0) > MANY and spec.get("backoffLimitPerIndex") is not None:
        if failures is None:
            text = f"must be specified when completions is above {MANY}"
            errors.append(FieldError.required(f"{path}.maxFailedIndexes", text))
        for field in ("parallelism", "maxFailedIndexes"):
            errors += _at_most(spec, field, _FEW, f" when {_PER_INDEX}", path)
    return errors


def _at_most(spec: Object, field: str, most: int, why: str, path: str) -> list[FieldError]:
    value = spec.get(field) or 0
    if value <= most:
        return []
    text = f"must be less than or equal to {most}{why}"
    return [FieldError.invalid(f"{path}.{field}", value, text)]


def _validate_restart(spec: Object, path: str) -> list[FieldError]:
    policy = value_at(spec, "template.spec.restartPolicy")
    if policy in (None, "", "Always"):
        return [FieldError.required(path, 'valid values: "OnFailure", "Never"')]
    if policy not in ("OnFailure", "Never"):
        return [FieldError.not_supported(path, policy, ("OnFailure", "Never"))]
    if spec.get("podFailurePolicy") is not None and policy != "Never":
        text = 'only "Never" is supported when podFailurePolicy is specified'
        return [FieldError.invalid(path, policy, text)]
    return []


def _validate_failure_policy(spec: Object, path: str) -> list[FieldError]:
    found = value_at(spec, "podFailurePolicy.rules") or ()
    pod = value_at(spec, "template.spec") or {}
    containers = {
        container.get("name")
        for field in ("containers", "initContainers")
        for container in pod.get(field) or ()
    }
    errors = _validate_max_items(found, _MAX_RULES, f"{path}.rules")
    for index, rule in enumerate(found):
        where = f"{path}.rules[{index}]"
        errors += _required_choice(rule, "action", ACTIONS, where)
        if rule.get("action") == "FailIndex" and spec.get("backoffLimitPerIndex") is None:
            text = "requires the backoffLimitPerIndex to be set"
            errors.append(FieldError.invalid(f"{where}.action", "FailIndex", text))
        codes, patterns = rule.get("onExitCodes"), rule.get("onPodConditions")
        if codes is not None:
            errors += _validate_exit_codes(codes, f"{where}.onExitCodes", containers)
        errors += _validate_patterns(patterns or (), f"{where}.onPodConditions")
        if (codes is None) == (not patterns):
            text = (
                "specifying one of OnExitCodes and OnPodConditions is required"
                if codes is None
                else "specifying both OnExitCodes and OnPodConditions is not supported"
            )
            errors.append(FieldError.invalid(where, OMIT_VALUE, text))
    return errors


def _validate_patterns(patterns: Any, path: str) -> list[FieldError]:
    errors = _validate_max_items(patterns, _MAX_PATTERNS, path)
    for index, pattern in enumerate(patterns):
        errors += recent(matches("type", names.qualified_name_errors)(pattern, f"{path}[{index}]"))
        errors += _required_choice(pattern, "status", STATUSES, f"{path}[{index}]")
    return errors


def _validate_exit_codes(codes: Object, path: str, containers: Any) -> list[FieldError]:
    errors = _required_choice(codes, "operator", OPERATORS, path)
    name, values = codes.get("containerName"), codes.get("values") or []
    if name is not None and name not in containers:
        text = "must be one of the container or initContainer names in the pod template"
        errors.append(FieldError.invalid(f"{path}.containerName", name, text))
    where = f"{path}.values"
    if not values:
        errors.append(FieldError.invalid(where, values, "at least one value is required"))
    errors += _validate_max_items(values, _MAX_EXIT_CODES, where)
    first: dict[int, int] = {}
    for index, value in enumerate(values):
        if value == 0 and codes.get("operator") == "In":
            text = "must not be 0 for the In operator"
            errors.append(FieldError.invalid(f"{where}[{index}]", value, text))
        if first.setdefault(value, index) < index:
            errors.append(FieldError.duplicate(f"{where}[{index}]", value))
    if values != sorted(values):
        errors.append(FieldError.invalid(where, values, "must be ordered"))
    return errors


def _validate_success_policy(spec: Object, path: str) -> list[FieldError]:
    policy = spec.get("successPolicy")
    if policy is None:
        return []
    if spec.get("completionMode") != INDEXED:
        return [FieldError.invalid(path, policy, "requires indexed completion mode")]
    found, where = policy.get("rules") or (), f"{path}.rules"
    errors = _validate_max_items(found, _MAX_RULES, where)
    if not found:
        text = "at least one rules must be specified when the successPolicy is specified"
        errors.append(FieldError.required(where, text))
    for index, rule in enumerate(found):
        errors += _validate_success(rule, f"{where}[{index}]", spec.get("completions") or 0)
    return errors


def _validate_success(rule: Object, path: str, completions: int) -> list[FieldError]:
    count, indexes = rule.get("succeededCount"), rule.get("succeededIndexes")
    if count is None and indexes is None:
        text = "at least one of succeededCount or succeededIndexes must be specified"
        return [FieldError.required(path, text)]
    errors, total = not_negative("succeededCount")(rule, path), 0
    if indexes is not None:
        where = f"{path}.succeededIndexes"
        if len(indexes) > _MAX_INDEXES:
            errors.append(FieldError.too_long(where, _MAX_INDEXES))
        try:
            total = sum(map(len, job_indexes.parse(indexes, completions)))
        except job_indexes.JobIndexesError as error:
            text = f"error parsing succeededIndexes: {error}"
            errors.append(FieldError.invalid(where, indexes, text))
    limits = [(completions, "the number of specified completions")]
    if indexes is not None:
        limits.append((total, "the number of indexes in the specified succeededIndexes field"))
    for limit, what in limits:
        if (count or 0) > limit:
            text = f"must be less than or equal to {limit} ({what})"
            errors.append(FieldError.invalid(f"{path}.succeededCount", count, text))
    return errors


def _required_choice(
    holder: Object, field: str, choices: tuple[str, ...], path: str
) -> list[FieldError]:
    if holder.get(field):
        return maybe_one_of(field, *choices)(holder, path)
    listed = " ".join(f'"{choice}"' for choice in choices)
    return [FieldError.required(f"{path}.{field}", f"valid values: [{listed}]")]


def _validate_max_items(values: Any, most: int, path: str) -> list[FieldError]:
    return [FieldError.too_many(path, len(values), most)] if len(values) > most else []
