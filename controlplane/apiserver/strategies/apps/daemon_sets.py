"""Defaults and validation of DaemonSets."""

import re
from typing import ClassVar

from podling.controlplane.apiserver.strategies.apps.workloads import WorkloadStrategy, is_nothing
from podling.controlplane.apiserver.strategies.declared import Defaults
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.strategies.validation import rules
from podling.controlplane.apiserver.strategies.validation.rules import (
    count_or_percent,
    not_negative,
)
from podling.kube.objects import meta
from podling.kube.objects.errors import BadRequest, FieldError
from podling.kube.objects.filling import section
from podling.kube.objects.meta import Object

ROLLING_UPDATE, ON_DELETE = "RollingUpdate", "OnDelete"
_INTEGER = re.compile("[-+]?[0-9]+")
TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
"""The annotation that counts changes of the DaemonSet's pod template; its pods carry the value as a
label.
"""


class DaemonSetStrategy(WorkloadStrategy):
    selector_of = "daemonset"
    new_status: ClassVar[Object] = dict.fromkeys(
        ("currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady"), 0
    )
    defaults = Defaults(
        {"spec.updateStrategy.type": ROLLING_UPDATE, "spec.revisionHistoryLimit": 10}
    )
    rules = (not_negative("spec.minReadySeconds", "spec.revisionHistoryLimit"),)
    status_rules = (
        not_negative(
            "currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled",
            "numberReady", "observedGeneration", "updatedNumberScheduled", "numberAvailable",
            "numberUnavailable", "collisionCount",
        ),
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        super().default(obj)
        if TEMPLATE_GENERATION not in meta.annotations(obj):
            _count_templates(obj, 0)  # As upstream's conversion does, so that a create owns it.
        strategy = obj["spec"]["updateStrategy"]
        if strategy["type"] == ROLLING_UPDATE:
            rolling = section(strategy, "rollingUpdate")
            for field, value in (("maxUnavailable", 1), ("maxSurge", 0)):
                if rolling.get(field) is None:
                    rolling[field] = value
        elif "rollingUpdate" in strategy:  # Upstream's conversion writes the zeros.
            strategy["rollingUpdate"] = {
                "maxUnavailable": 0,
                "maxSurge": 0,
                **strategy["rollingUpdate"],
            }

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        super().prepare_create(obj, context)
        _check_generation(obj)
        _count_templates(obj, max(1, _template_generation(obj)))

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        super().prepare_update(new, old, context)
        if meta.annotations(new) != meta.annotations(old):
            _check_generation(new)
        changed = new["spec"]["template"] != old["spec"]["template"]
        _count_templates(new, _template_generation(old) + changed)

    def prepare_status(self, new: Object, old: Object, context: WriteContext) -> None:
        super().prepare_status(new, old, context)
        _count_templates(new, _template_generation(old))

    def validate(self, obj: Object) -> list[FieldError]:
        strategy = rules.value_at(obj, "spec.updateStrategy") or {}
        return [*super().validate(obj), *_validate_update(strategy, "spec.updateStrategy")]


def _check_generation(obj: Object) -> None:
    """Raise BadRequest unless the annotation is a number, as upstream's conversion does."""
    if not _INTEGER.fullmatch(text := meta.annotations(obj).get(TEMPLATE_GENERATION, "0")):
        raise BadRequest(
            'DaemonSet in version "v1" cannot be handled as a DaemonSet: '
            f'strconv.ParseInt: parsing "{text}": invalid syntax'
        )


def _template_generation(obj: Object) -> int:
    text = meta.annotations(obj).get(TEMPLATE_GENERATION, "")
    return int(text) if text.isascii() and text.isdecimal() else 0


def _count_templates(obj: Object, generation: int) -> None:
    annotations = {**meta.annotations(obj), TEMPLATE_GENERATION: str(generation)}
    section(obj, "metadata")["annotations"] = annotations


def _validate_update(strategy: Object, path: str) -> list[FieldError]:
    if strategy.get("type") == ON_DELETE:
        return []
    if strategy.get("type") != ROLLING_UPDATE:
        return [FieldError.not_supported(path, strategy, (ROLLING_UPDATE, ON_DELETE))]
    rolling, path = strategy.get("rollingUpdate") or {}, f"{path}.rollingUpdate"
    errors = count_or_percent("maxUnavailable", "maxSurge")(rolling, path)
    surge = rolling.get("maxSurge")
    if is_nothing(surge):
        if is_nothing(rolling.get("maxUnavailable")):
            text = "cannot be 0 when maxSurge is 0"
            errors.append(FieldError.required(f"{path}.maxUnavailable", text))
    elif not is_nothing(rolling.get("maxUnavailable")):
        text = "may not be set when maxUnavailable is non-zero"
        errors.append(FieldError.invalid(f"{path}.maxSurge", surge, text))
    return errors
