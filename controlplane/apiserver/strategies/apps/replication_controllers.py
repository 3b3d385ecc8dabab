"""Defaults and validation of ReplicationControllers, whose selector is a map of labels."""

from typing import ClassVar

from podling.controlplane.apiserver.strategies.apps.workloads import (
    ReplicaSetStrategy,
    template_warnings,
    validate_running_template,
    validate_selected,
)
from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy, Defaults
from podling.controlplane.apiserver.strategies.validation.rules import not_negative, required
from podling.kube.objects import meta
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import section
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import default_pod_template


class ReplicationControllerStrategy(DeclaredStrategy):
    new_status: ClassVar[Object] = {"replicas": 0}
    has_status = True
    has_generation = True
    orphans = True
    defaults = Defaults({"spec.replicas": 1})
    rules = (not_negative("spec.minReadySeconds", "spec.replicas"), required("spec.selector"))
    status_rules = ReplicaSetStrategy.status_rules

    def default(self, obj: Object) -> None:
        super().default(obj)
        spec = obj["spec"]
        if spec.get("template") is None:
            return
        default_pod_template(spec["template"])
        if labels := meta.labels(spec["template"]):
            spec["selector"] = spec.get("selector") or dict(labels)
            metadata = section(obj, "metadata")
            metadata["labels"] = metadata.get("labels") or dict(labels)

    def validate(self, obj: Object) -> list[FieldError]:
        spec, errors = obj.get("spec") or {}, super().validate(obj)
        if spec.get("template") is None:
            return [*errors, FieldError.required("spec.template")]
        if selector := spec.get("selector"):
            errors += validate_selected(spec, {"matchLabels": selector})
        return errors + validate_running_template(spec, self.kind.kind)

    def warnings(self, obj: Object) -> list[str]:
        return template_warnings(obj)
