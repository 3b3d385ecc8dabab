"""Defaults and validation of Deployments and ReplicaSets, and rules shared by all workloads."""

import re
from collections.abc import Sequence
from typing import Any, ClassVar

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy, Defaults
from podling.controlplane.apiserver.strategies.pod.pod_validation import validate_pod_template
from podling.controlplane.apiserver.strategies.pod.pod_warnings import (
    pod_name_warnings,
    pod_template_warnings,
)
from podling.controlplane.apiserver.strategies.validation import rules, values_validation
from podling.controlplane.apiserver.strategies.validation.rules import (
    not_above,
    not_negative,
    value_at,
)
from podling.kube.objects import meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import section
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import default_pod_template

RECREATE, ROLLING_UPDATE = "Recreate", "RollingUpdate"
_ROLLBACK_TO = "deprecated.deployment.rollback.to"

_NO_MATCH = "`selector` does not match template `labels`"


class WorkloadStrategy(DeclaredStrategy):
    """The base strategy for kinds that keep pods from a template running."""

    has_status = True
    has_generation = True
    immutable: ClassVar[Sequence[str]] = ("spec.selector",)
    selector_of: ClassVar[str] = "deployment"
    """The kind named in the error for an empty selector; upstream says "deployment" for ReplicaSets
    too.
    """

    def default(self, obj: Object) -> None:
        super().default(obj)
        default_pod_template(section(obj["spec"], "template"))

    def validate(self, obj: Object) -> list[FieldError]:
        spec = obj.get("spec") or {}
        return [
            *super().validate(obj),
            *_validate_selector(spec, self.selector_of),
            *self.validate_template(spec),
        ]

    def validate_template(self, spec: Object) -> list[FieldError]:
        return validate_running_template(spec, self.kind.kind)

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        errors, field = super().validate_status(new, old), "status.collisionCount"
        count = value_at(new, field) or 0
        if count < (value_at(old, field) or 0):
            errors.append(FieldError.invalid(field, count, "cannot be decremented"))
        return errors

    def warnings(self, obj: Object) -> list[str]:
        return template_warnings(obj)


def template_warnings(obj: Object) -> list[str]:
    """Return warnings about a workload's pod template, and its name, which its pods inherit."""
    template = value_at(obj, "spec.template") or {}
    return [*pod_name_warnings(meta.name(obj)), *pod_template_warnings(template, "spec.template")]


class ReplicaSetStrategy(WorkloadStrategy):
    new_status: ClassVar[Object] = {"replicas": 0}
    defaults = Defaults({"spec.replicas": 1})
    rules = (not_negative("spec.replicas", "spec.minReadySeconds"),)
    status_rules = (
        not_negative(
            "replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas",
            "observedGeneration", "terminatingReplicas",
        ),
        not_above("replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas"),
        not_above("readyReplicas", "availableReplicas", called="readyReplicas"),
    )  # fmt: skip


class DeploymentStrategy(WorkloadStrategy):
    status_metadata = ("annotations", "finalizers", "ownerReferences")
    defaults = Defaults(
        {
            "spec.replicas": 1,
            "spec.strategy.type": ROLLING_UPDATE,
            "spec.revisionHistoryLimit": 10,
            "spec.progressDeadlineSeconds": 600,
        }
    )
    rules = (
        not_negative(
            "spec.replicas", "spec.minReadySeconds", "spec.revisionHistoryLimit",
            "spec.progressDeadlineSeconds",
        ),
    )  # fmt: skip
    status_rules = (
        not_negative(
            "replicas", "updatedReplicas", "readyReplicas", "availableReplicas",
            "unavailableReplicas", "terminatingReplicas", "observedGeneration", "collisionCount",
        ),
        not_above("replicas", "updatedReplicas", "readyReplicas", "availableReplicas"),
        not_above("readyReplicas", "availableReplicas", called="readyReplicas"),
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        super().default(obj)
        strategy = obj["spec"]["strategy"]
        if strategy["type"] == ROLLING_UPDATE:
            rolling = section(strategy, "rollingUpdate")
            for field in ("maxUnavailable", "maxSurge"):
                if rolling.get(field) is None:
                    rolling[field] = "25%"

    def generation_of(self, obj: Object) -> Any:
        """Include the annotations, because they are copied to the ReplicaSets."""
        return obj.get("spec"), meta.annotations(obj)

    def validate(self, obj: Object) -> list[FieldError]:
        spec = obj.get("spec") or {}
        errors = [*super().validate(obj), *_validate_strategy(spec.get("strategy") or {})]
        deadline = spec.get("progressDeadlineSeconds")
        if deadline is not None and deadline <= (spec.get("minReadySeconds") or 0):
            text = "must be greater than minReadySeconds"
            errors.append(FieldError.invalid("spec.progressDeadlineSeconds", deadline, text))
        revision = meta.annotations(obj).get(_ROLLBACK_TO)
        if revision and not re.fullmatch(r"[-+]?[0-9]{1,19}", revision):
            path = f"metadata.annotations[{_ROLLBACK_TO}]"
            errors.append(FieldError.invalid(path, revision, "must be the number of a revision"))
        return errors


def _validate_selector(spec: Object, selector_of: str) -> list[FieldError]:
    path, selector = "spec.selector", spec.get("selector")
    if selector is None:
        return [FieldError.required(path)]
    errors = values_validation.label_selector(selector, path)
    if not selector.get("matchLabels") and not selector.get("matchExpressions"):
        text = f"empty selector is invalid for {selector_of}"
        errors.append(FieldError.invalid(path, selector, text))
    return errors or validate_selected(spec, selector)


def validate_selected(spec: Object, selector: Object) -> list[FieldError]:
    """Check that a workload's selector matches the labels of its pod template."""
    labels = dict(meta.labels(spec.get("template") or {}))
    if values_validation.selects(selector, labels):
        return []
    return [FieldError.invalid("spec.template.metadata.labels", labels, _NO_MATCH)]


def validate_running_template(spec: Object, kind: str) -> list[FieldError]:
    """Validate a template for pods that run until deleted, so `restartPolicy` must be Always."""
    path, template = "spec.template", spec.get("template") or {}
    errors = validate_pod_template(template, path)
    pod = template.get("spec") or {}
    errors += rules.maybe_one_of("restartPolicy", "Always")(pod, f"{path}.spec")
    if pod.get("activeDeadlineSeconds") is not None:
        text = f"activeDeadlineSeconds in {kind} is not Supported"
        errors.append(FieldError.forbidden(f"{path}.spec.activeDeadlineSeconds", text))
    return errors


def _validate_strategy(strategy: Object) -> list[FieldError]:
    path, rolling = "spec.strategy.rollingUpdate", strategy.get("rollingUpdate")
    errors = rules.one_of("type", RECREATE, ROLLING_UPDATE)(strategy, "spec.strategy")
    if strategy.get("type") == RECREATE and rolling is not None:
        text = "may not be specified when strategy `type` is 'Recreate'"
        errors.append(FieldError.forbidden(path, text))
    if strategy.get("type") == ROLLING_UPDATE:
        errors += _validate_rolling(rolling or {}, path)
    return errors


def _validate_rolling(rolling: Object, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for field in ("maxUnavailable", "maxSurge"):
        errors += values_validation.count_or_percent(rolling.get(field, 0), f"{path}.{field}")
    unavailable = rolling.get("maxUnavailable")
    if is_nothing(unavailable) and is_nothing(rolling.get("maxSurge")):
        text = "may not be 0 when `maxSurge` is 0"
        errors.append(FieldError.invalid(f"{path}.maxUnavailable", unavailable, text))
    if (values_validation.percent(unavailable) or 0) > 100:
        text = "must not be greater than 100%"
        errors.append(FieldError.invalid(f"{path}.maxUnavailable", unavailable, text))
    return errors


def is_nothing(value: Any) -> bool:
    """Whether an IntOrString is 0 or 0%."""
    return value == 0 or values_validation.percent(value) == 0
