"""Defaults, preparation and validation of Pods."""

from collections.abc import Mapping
from functools import partial
from typing import Any

from podling.controlplane.apiserver.strategies.base import BaseStrategy, new_errors, restore
from podling.controlplane.apiserver.strategies.pod.pod_annotation_validation import (
    validate_mirror_pod,
    validate_pod_annotation_update,
    validate_pod_annotations,
)
from podling.controlplane.apiserver.strategies.pod.pod_status_validation import validate_pod_status
from podling.controlplane.apiserver.strategies.pod.pod_subresources import POD_PARTS
from podling.controlplane.apiserver.strategies.pod.pod_update_validation import (
    validate_pod_spec_update,
)
from podling.controlplane.apiserver.strategies.pod.pod_warnings import pod_warnings
from podling.controlplane.apiserver.strategies.pod.security_annotations import (
    copy_app_armor_to_fields,
    validate_profiles_match,
)
from podling.controlplane.apiserver.strategies.pod.valid_specs import ValidSpecs
from podling.controlplane.apiserver.strategies.pod.volume_validation import (
    validate_ephemeral_claim_names,
)
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.strategies.validation.rules import each, forbidden, recent
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, pod_state
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import (
    default_pod,
    default_pod_level_resources,
    merge_label_keys,
)
from podling.kube.objects.qos import qos_class

_NO_ACCOUNT = "must not be specified when serviceAccountName is not set"
_NO_TOKENS = each(
    "volumes", each("projected.sources", forbidden(_NO_ACCOUNT, "serviceAccountToken"))
)


def _validate_on_create(spec: Object, path: str) -> list[FieldError]:
    """Reject what a new pod may not have, such as a node while it is gated."""
    errors = []
    if spec.get("ephemeralContainers"):
        text = "cannot be set on create"
        errors.append(FieldError.forbidden(f"{path}.ephemeralContainers", text))
    if spec.get("nodeName") and spec.get("schedulingGates"):
        text = "cannot be set until all schedulingGates have been cleared"
        errors.append(FieldError.forbidden(f"{path}.nodeName", text))
    if not spec.get("serviceAccountName") and "volumes" in spec:
        errors += recent(_NO_TOKENS(spec, path))
    return errors


class PodStrategy(BaseStrategy):
    has_status = True
    has_generation = True
    status_metadata = ("annotations", "labels", "finalizers")
    parts = POD_PARTS

    def __init__(self, kind: Kind) -> None:
        super().__init__(kind)
        self._specs = ValidSpecs()

    def default(self, obj: Object) -> None:
        default_pod(obj)

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        super().prepare_create(obj, context)
        copy_app_armor_to_fields(obj)
        merge_label_keys(obj)
        default_pod_level_resources(obj["spec"])
        obj["status"] = {"phase": "Pending", "qosClass": qos_class(obj["spec"])}
        if obj["spec"].get("schedulingGates"):
            text = "Scheduling is blocked due to non-empty scheduling gates"
            obj["status"]["conditions"] = conditions.set_condition(
                (), "PodScheduled", "False", "SchedulingGated", text, context.now
            )

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        if "resources" not in new["spec"]:  # An older client drops the field.
            restore(new["spec"], old["spec"], "resources")
        super().prepare_update(new, old, context)

    def validate(self, obj: Object, *, skip_spec: bool = False) -> list[FieldError]:
        spec = obj.get("spec") or {}
        return [
            *super().validate(obj),
            *([] if skip_spec else self._specs.validate(spec)),
            *validate_pod_annotations(obj, "metadata.annotations"),
            *validate_mirror_pod(obj),
            *validate_profiles_match(obj, "spec"),
            *validate_ephemeral_claim_names(obj),
            *_validate_on_create(spec, "spec"),
        ]

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        # An unchanged spec has no new errors.
        same = new.get("spec") == old.get("spec")
        validate = partial(self.validate, skip_spec=same)
        return [
            *new_errors(validate, new, old),
            *validate_pod_annotation_update(new, old),
            *(
                []
                if same
                else validate_pod_spec_update(new.get("spec") or {}, old.get("spec") or {})
            ),
        ]

    def prepare_status(self, new: Object, old: Object, context: WriteContext) -> None:
        super().prepare_status(new, old, context)
        status = new.setdefault("status", {})
        if not status.get("qosClass"):
            restore(status, old.get("status") or {}, "qosClass")
        _keep_observed(status, old.get("status") or {})

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        return [
            *super().validate_status(new, old),
            *validate_pod_annotation_update(new, old),
            *validate_pod_status(new, old),
        ]

    def warnings(self, obj: Object) -> list[str]:
        return pod_warnings(obj)

    def graceful_deletion(self, obj: Object, options: Mapping[str, Any]) -> int:
        spec, status = obj.get("spec") or {}, obj.get("status") or {}
        if not spec.get("nodeName") or status.get("phase") in pod_state.FINISHED:
            return 0  # no kubelet has to stop it, or it has stopped
        period = options.get("gracePeriodSeconds")
        if period is None:
            period = spec.get("terminationGracePeriodSeconds", 0)
        return 1 if period < 0 else int(period)


def _keep_observed(status: Object, before: Object) -> None:
    """Keep the old `observedGeneration` values in a status whose writer leaves them out."""
    if not status.get("observedGeneration"):
        restore(status, before, "observedGeneration")
    known = {each.get("type"): each for each in before.get("conditions") or ()}
    for condition in status.get("conditions") or ():
        if not condition.get("observedGeneration"):
            restore(condition, known.get(condition.get("type")) or {}, "observedGeneration")
