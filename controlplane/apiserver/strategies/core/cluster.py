"""Defaults and validation of Namespaces, Nodes and Leases."""

import re
from typing import ClassVar

from podling.controlplane.apiserver.strategies.base import BaseStrategy, new_errors, restore
from podling.controlplane.apiserver.strategies.core.avoided_pods import validate_avoided_pods
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.strategies.validation import ip_validation, values_validation
from podling.controlplane.apiserver.strategies.validation.metadata_validation import (
    finalizer_domain_errors,
    validate_annotated_list,
)
from podling.controlplane.apiserver.strategies.validation.resource_validation import (
    validate_amount,
)
from podling.controlplane.apiserver.strategies.validation.rules import check, value_at
from podling.controlplane.apiserver.strategies.validation.toleration_validation import TAINT_EFFECTS
from podling.controlplane.apiserver.strategies.validation.value_rules import unique
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import section
from podling.kube.objects.meta import Object

NAME_LABEL = "kubernetes.io/metadata.name"
KUBERNETES_FINALIZER = "kubernetes"
ACTIVE, TERMINATING = "Active", "Terminating"

_TAINTS_ANNOTATION = "scheduler.alpha.kubernetes.io/taints"
_SWAP = "status.nodeInfo.swap.capacity"
_FEATURE = re.compile("[A-Z][a-zA-Z0-9]*(/[a-zA-Z][a-zA-Z0-9]*)*")
_FEATURE_TEXT = (
    "must start with an UpperCamelCase segment, with subsequent segments separated by '/' (e.g., "
    "MyFeature or MyFeature/mySubFeature), and contain only alphanumeric characters and slashes"
)


class NamespaceStrategy(BaseStrategy):
    has_status = True
    new_status: ClassVar[Object] = {"phase": ACTIVE}

    def name_errors(self, name: str) -> list[str]:
        return names.dns_label_errors(name)

    def default(self, obj: Object) -> None:
        """Set the namespace's name label, overwriting the client's value because selectors trust
        it.
        """
        if name := meta.name(obj):
            section(section(obj, "metadata"), "labels")[NAME_LABEL] = name

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        finalizers = section(obj, "spec").setdefault("finalizers", [])
        if KUBERNETES_FINALIZER not in finalizers:
            finalizers.append(KUBERNETES_FINALIZER)
        obj["status"] = {"phase": ACTIVE}

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        super().prepare_update(new, old, context)
        restore(new, old, "spec")  # its only field changes by /finalize

    def validate(self, obj: Object) -> list[FieldError]:
        errors = super().validate(obj)
        path = "spec.finalizers"
        for finalizer in value_at(obj, path) or ():
            texts = names.qualified_name_errors(finalizer) or finalizer_domain_errors(finalizer)
            errors += [FieldError.invalid(path, finalizer, text) for text in texts]
        return errors

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        errors = super().validate_status(new, old)
        phase = (new.get("status") or {}).get("phase")
        if meta.is_deleting(new):
            if phase != TERMINATING:
                text = "may only be 'Terminating' if `deletionTimestamp` is not empty"
                errors.append(FieldError.invalid("status.phase", phase, text))
        elif phase != ACTIVE:
            text = "may only be 'Active' if `deletionTimestamp` is empty"
            errors.append(FieldError.invalid("status.phase", phase, text))
        return errors


class NodeStrategy(BaseStrategy):
    has_status = True

    def default(self, obj: Object) -> None:
        spec = section(obj, "spec")
        first = (spec.get("podCIDRs") or [""])[0]
        if spec.get("podCIDR") and spec["podCIDR"] != first:
            spec["podCIDRs"] = [spec["podCIDR"]]
        elif first:
            spec["podCIDR"] = first
        status = section(obj, "status")
        if status.get("capacity") and not status.get("allocatable"):
            status["allocatable"] = dict(status["capacity"])

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        """Keep the status, because a kubelet registers its Node with one."""

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        return [
            *super().validate_status(new, old),
            *new_errors(_validate_node_status, new, old),
        ]

    def validate(self, obj: Object) -> list[FieldError]:
        spec = obj.get("spec") or {}
        errors = super().validate(obj) + _validate_node_status(obj)
        errors += _validate_taints(spec, "spec")
        errors += validate_annotated_list(obj, _TAINTS_ANNOTATION, "NodeSpec", _validate_taints)
        errors += validate_avoided_pods(obj)
        if (swap := value_at(obj, _SWAP)) is not None and swap <= 0:
            errors.append(FieldError.invalid(_SWAP, swap, "must be greater than zero"))
        networks = spec.get("podCIDRs") or ()
        if len(networks) > len({":" in network for network in networks}):
            text = "may specify no more than one CIDR for each IP family"
            errors.append(FieldError.invalid("spec.podCIDRs", networks, text))
        for index, network in enumerate(networks):
            errors += ip_validation.network(network, f"spec.podCIDRs[{index}]")
        return errors

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        errors = super().validate_update(new, old)
        before, after = old.get("spec") or {}, new.get("spec") or {}
        if before.get("podCIDRs") and after.get("podCIDRs") != before["podCIDRs"]:
            text = 'node updates may not change podCIDR except from "" to valid'
            errors.append(FieldError.forbidden("spec.podCIDRs", text))
        if before.get("providerID") and after.get("providerID") != before["providerID"]:
            text = (
                f"field cannot be {'modified' if after.get('providerID') else 'cleared'} once set"
            )
            errors.append(FieldError.invalid("spec.providerID", None, text))
        if after.get("externalID") != before.get("externalID"):
            errors.append(FieldError.forbidden("spec.externalID", "may not be updated"))
        return errors


def _validate_node_status(node: Object) -> list[FieldError]:
    status = node.get("status") or {}
    errors = check((unique("addresses"), unique("declaredFeatures")), status, "status")
    for field in ("capacity", "allocatable"):
        for name, amount in (status.get(field) or {}).items():
            errors += validate_amount(name, amount, f"status.{field}.{name}")
    features = status.get("declaredFeatures") or []
    for index, name in enumerate(features):
        path = f"status.declaredFeatures[{index}]"
        if not _FEATURE.fullmatch(name):
            text = f'invalid feature name "{name}": {_FEATURE_TEXT}'
            errors.append(FieldError.invalid(path, name, text))
        if index and name < features[index - 1]:
            errors.append(FieldError.invalid(path, name, "list must be sorted alphabetically"))
    return errors


def _validate_taints(spec: Object, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    seen: set[tuple[str, str]] = set()
    for index, taint in enumerate(spec.get("taints") or ()):
        errors += _validate_taint(taint, f"{path}.taints[{index}]")
        key = taint.get("key", ""), taint.get("effect", "")
        if key in seen:
            errors.append(FieldError.duplicate(f"{path}.taints[{index}]", taint))
        seen.add(key)
    return errors


def _validate_taint(taint: Object, path: str) -> list[FieldError]:
    key, value = taint.get("key") or "", taint.get("value") or ""
    texts = names.qualified_name_errors(key)
    errors = [FieldError.invalid(f"{path}.key", key, text) for text in texts]
    texts = names.label_value_errors(value)
    errors += [FieldError.invalid(f"{path}.value", value, text) for text in texts]
    return errors + values_validation.one_of(taint, "effect", TAINT_EFFECTS, path)


class LeaseStrategy(BaseStrategy):
    allow_create_on_update = True
    allow_unconditional_update = False

    def validate(self, obj: Object) -> list[FieldError]:
        spec = obj.get("spec") or {}
        errors = super().validate(obj)
        seconds = spec.get("leaseDurationSeconds")
        if seconds is not None and seconds <= 0:
            text = "must be greater than 0"
            errors.append(FieldError.invalid("spec.leaseDurationSeconds", seconds, text))
        return errors + values_validation.not_negative(spec, "leaseTransitions", "spec")

    def can_wait(self, new: Object, old: Object) -> bool:
        """Let a mere renewal be batched, since renewals are most of an idle cluster's writes."""
        return _without_renewal(new) == _without_renewal(old)


def _without_renewal(lease: Object) -> Object:
    return {**(lease.get("spec") or {}), "renewTime": None}
