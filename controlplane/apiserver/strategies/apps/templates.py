"""Defaults and validation of PodTemplates and ControllerRevisions."""

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.pod.pod_validation import validate_pod_template
from podling.controlplane.apiserver.strategies.pod.pod_warnings import pod_template_warnings
from podling.controlplane.apiserver.strategies.validation.rules import not_negative
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import section
from podling.kube.objects.meta import Object
from podling.kube.objects.pod_defaults import default_pod_template


class PodTemplateStrategy(DeclaredStrategy):
    has_generation = True

    def generation_of(self, obj: Object) -> Object | None:
        return obj.get("template")

    def default(self, obj: Object) -> None:
        default_pod_template(section(obj, "template"))

    def validate(self, obj: Object) -> list[FieldError]:
        template = obj.get("template") or {}
        return [*super().validate(obj), *validate_pod_template(template, "template")]

    def warnings(self, obj: Object) -> list[str]:
        return pod_template_warnings(obj.get("template") or {}, "template")


class ControllerRevisionStrategy(DeclaredStrategy):
    immutable = ("data",)
    rules = (not_negative("revision"),)

    def default(self, obj: Object) -> None:
        obj.setdefault("revision", 0)

    def validate(self, obj: Object) -> list[FieldError]:
        errors = super().validate(obj)
        if obj.get("data") is None:
            errors.append(FieldError.required("data", "data is mandatory"))
        elif not isinstance(obj["data"], dict):
            errors.append(FieldError.required("data", "data must be a valid JSON object"))
        return errors
