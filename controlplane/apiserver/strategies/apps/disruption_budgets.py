"""Validation of PodDisruptionBudgets."""

from typing import ClassVar

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.validation.condition_rules import conditions
from podling.controlplane.apiserver.strategies.validation.rules import (
    count_or_percent,
    maybe_one_of,
    not_negative,
    selector,
)
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

_COUNTS = ("disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods")


class PodDisruptionBudgetStrategy(DeclaredStrategy):
    new_status: ClassVar[Object] = dict.fromkeys(_COUNTS, 0)
    has_status = True
    has_generation = True
    allow_unconditional_update = False
    rules = (
        count_or_percent("spec.minAvailable", "spec.maxUnavailable"),
        selector("spec.selector"),
        maybe_one_of("spec.unhealthyPodEvictionPolicy", "AlwaysAllow", "IfHealthyBudget"),
    )
    status_rules = (not_negative(*_COUNTS), conditions("conditions"))

    def name_errors(self, name: str) -> list[str]:
        return names.path_segment_errors(name)

    def validate(self, obj: Object) -> list[FieldError]:
        spec, errors = obj.get("spec") or {}, super().validate(obj)
        if spec.get("minAvailable") is not None and spec.get("maxUnavailable") is not None:
            text = "minAvailable and maxUnavailable cannot be both set"
            errors.append(FieldError.invalid("spec", spec, text))
        return errors
