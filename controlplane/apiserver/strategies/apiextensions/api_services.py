"""APIService (API group apiregistration.k8s.io/v1)."""

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
    check,
    each,
    one_of,
    required,
    under,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    text,
    unless_empty,
    value,
)
from podling.kube.custom.webhook_config import port_violations
from podling.kube.objects import conditions, meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill
from podling.kube.objects.meta import Object

AVAILABLE = "Available"

_SERVICE = (
    required("namespace"),
    required("name"),
    value("port", port_violations),
)


def _priority(field: str, most: int) -> Rule:
    def rule(spec: Object, path: str) -> list[FieldError]:
        found = spec.get(field) or 0
        if 0 < found <= most:
            return []
        detail = f"must be positive and less than {most}"
        return [FieldError.invalid(f"{path}.{field}", found, detail)]

    return rule


def _validate_group(spec: Object, path: str) -> list[FieldError]:
    if spec.get("group") or spec.get("version") == "v1":
        return []
    detail = "only v1 may have an empty group and it better be legacy kube"
    return [FieldError.required(f"{path}.group", detail)]


def _validate_server(spec: Object, path: str) -> list[FieldError]:
    """Validate an APIService's `service`, `caBundle` and `insecureSkipTLSVerify`."""
    bundle, insecure = spec.get("caBundle"), spec.get("insecureSkipTLSVerify")
    if spec.get("service") is not None:
        errors = check(_SERVICE, spec["service"], f"{path}.service")
        detail = "may not be true if caBundle is present" if bundle and insecure else ""
    else:
        errors = []
        if bundle:
            detail = "local APIServices may not have a caBundle"
            errors.append(FieldError.invalid(f"{path}.caBundle", f"{len(bundle)} bytes", detail))
        detail = "local APIServices may not have insecureSkipTLSVerify" if insecure else ""
    if detail:
        errors.append(FieldError.invalid(f"{path}.insecureSkipTLSVerify", True, detail))
    return errors


class APIServiceStrategy(DeclaredStrategy):
    allow_unconditional_update = False
    has_status = True
    status_metadata = ()
    rules = (
        under(
            "spec",
            _validate_group,
            unless_empty("group", text(names.dns_subdomain_errors)),
            lambda spec, path: text(names.rfc1035_label_errors)(
                spec.get("version") or "", f"{path}.version"
            ),
            _priority("groupPriorityMinimum", 20000),
            _priority("versionPriority", 1000),
            _validate_server,
        ),
    )
    status_rules = (each("conditions", one_of("status", "True", "False", "Unknown")),)

    def name_errors(self, name: str) -> list[str]:
        return names.path_segment_errors(name)

    def default(self, obj: Object) -> None:
        service = value_at(obj, "spec.service")
        if service is not None:
            fill(service, "port", 443)

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        """Mark a local APIService, which this server serves itself, as Available."""
        super().prepare_create(obj, context)
        if value_at(obj, "spec.service") is None:
            message = "Local APIServices are always available"
            found = conditions.set_condition((), AVAILABLE, "True", "Local", message, context.now)
            obj["status"]["conditions"] = found

    def validate(self, obj: Object) -> list[FieldError]:
        spec, errors = obj.get("spec") or {}, super().validate(obj)
        expected = f"{spec.get('version') or ''}.{spec.get('group') or ''}"
        if meta.name(obj) != expected:
            detail = f'must be `spec.version+"."+spec.group`: "{expected}"'
            errors.append(FieldError.invalid("metadata.name", meta.name(obj), detail))
        return errors
