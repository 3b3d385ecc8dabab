"""Defaults and validation of StatefulSets."""

from typing import ClassVar

from podling.controlplane.apiserver.strategies.apps.workloads import (
    WorkloadStrategy,
    is_nothing,
    validate_running_template,
)
from podling.controlplane.apiserver.strategies.declared import Defaults
from podling.controlplane.apiserver.strategies.storage.persistent_volume_claims import (
    PersistentVolumeClaimStrategy,
)
from podling.controlplane.apiserver.strategies.validation import rules
from podling.controlplane.apiserver.strategies.validation.rules import (
    each,
    maybe_one_of,
    not_above,
    not_negative,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import unless_empty
from podling.controlplane.apiserver.strategies.validation.values_validation import dns_label
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

ROLLING_UPDATE, ON_DELETE = "RollingUpdate", "OnDelete"
_COUNTS = (
    "replicas", "readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas",
)  # fmt: skip


class StatefulSetStrategy(WorkloadStrategy):
    selector_of = "statefulset"
    new_status: ClassVar[Object] = {"replicas": 0, "availableReplicas": 0}
    defaults = Defaults(
        {
            "spec.replicas": 1,
            "spec.podManagementPolicy": "OrderedReady",
            "spec.revisionHistoryLimit": 10,
            "spec.persistentVolumeClaimRetentionPolicy.whenDeleted": "Retain",
            "spec.persistentVolumeClaimRetentionPolicy.whenScaled": "Retain",
        }
    )
    immutable = (
        "spec.selector", "spec.volumeClaimTemplates", "spec.serviceName",
        "spec.podManagementPolicy",
    )  # fmt: skip
    rules = (
        maybe_one_of("spec.persistentVolumeClaimRetentionPolicy.whenDeleted", "Retain", "Delete"),
        maybe_one_of("spec.persistentVolumeClaimRetentionPolicy.whenScaled", "Retain", "Delete"),
        not_negative("spec.replicas", "spec.minReadySeconds", "spec.ordinals.start"),
        unless_empty("spec.serviceName", dns_label),
        each("spec.volumeClaimTemplates", *PersistentVolumeClaimStrategy.rules),
    )  # fmt: skip
    status_rules = (
        not_negative(*_COUNTS, "observedGeneration", "collisionCount"),
        not_above("replicas", *_COUNTS[1:]),
        not_above("readyReplicas", "availableReplicas"),
    )

    def name_errors(self, name: str) -> list[str]:
        """Require a DNS label, because the name is a prefix of the pods' hostnames."""
        return names.dns_label_errors(name)

    def default(self, obj: Object) -> None:
        super().default(obj)
        strategy = rules.value_at(obj, "spec.updateStrategy") or {}
        if not strategy.get("type"):
            strategy = {"rollingUpdate": {}, **strategy, "type": ROLLING_UPDATE}
        if strategy["type"] == ROLLING_UPDATE and strategy.get("rollingUpdate") is not None:
            strategy["rollingUpdate"] = {
                "partition": 0,
                "maxUnavailable": 1,
                **strategy["rollingUpdate"],
            }
        obj["spec"]["updateStrategy"] = strategy
        for claim in obj["spec"].get("volumeClaimTemplates") or ():
            _default_claim(claim)

    def validate(self, obj: Object) -> list[FieldError]:
        spec = obj.get("spec") or {}
        policy = spec.get("podManagementPolicy")
        errors = super().validate(obj)
        if policy not in ("OrderedReady", "Parallel"):
            text = "must be 'OrderedReady' or 'Parallel'"
            errors.append(FieldError.invalid("spec.podManagementPolicy", policy, text))
        return errors + _validate_update(spec.get("updateStrategy") or {}, "spec.updateStrategy")

    def validate_template(self, spec: Object) -> list[FieldError]:
        """Validate the pod template, with the claim templates as volumes and without hostname
        fields.
        """
        template = spec.get("template") or {}
        pod = {**(template.get("spec") or {})}
        pod.pop("hostname", None)
        pod.pop("subdomain", None)
        claims = {meta.name(claim): claim for claim in spec.get("volumeClaimTemplates") or ()}
        if claims:
            volumes = [each for each in pod.get("volumes") or () if each.get("name") not in claims]
            pod["volumes"] = volumes + [
                {"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims
            ]
        seen = {**spec, "template": {**template, "spec": pod}}
        return validate_running_template(seen, self.kind.kind)


def _default_claim(claim: Object) -> None:
    """Default a volume claim template like the PersistentVolumeClaims that are made from it."""
    claim.update(apiVersion="v1", kind="PersistentVolumeClaim")
    claim.setdefault("spec", {}).setdefault("volumeMode", "Filesystem")
    claim.setdefault("status", {}).setdefault("phase", "Pending")


def _validate_update(strategy: Object, path: str) -> list[FieldError]:
    rolling = strategy.get("rollingUpdate")
    if strategy.get("type") == ON_DELETE:
        if rolling is None:
            return []
        text = "only allowed for updateStrategy 'RollingUpdate'"
        return [FieldError.invalid(f"{path}.rollingUpdate", rolling, text)]
    if strategy.get("type") != ROLLING_UPDATE:
        return [FieldError.invalid(path, strategy, "must be 'RollingUpdate' or 'OnDelete'")]
    path, most = f"{path}.rollingUpdate", value_at(rolling, "maxUnavailable")
    checks = (not_negative("partition"), rules.count_or_percent("maxUnavailable"))
    errors = rules.check(checks, rolling, path)
    if most is not None and is_nothing(most):
        errors.append(FieldError.invalid(f"{path}.maxUnavailable", most, "cannot be 0"))
    return errors
