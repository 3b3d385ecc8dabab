"""Ingress and IngressClass (API group networking.k8s.io/v1).

Source: kube-apiserver's `apis/networking/validation`, texts included.
"""

from typing import Any, ClassVar

from podling.controlplane.apiserver.strategies.base import new_errors
from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.validation import ip_validation
from podling.controlplane.apiserver.strategies.validation.rules import (
    check,
    each,
    required,
    under,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    longest,
    required_value,
    text,
    value,
    values,
)
from podling.controlplane.apiserver.strategies.validation.values_validation import (
    domain_prefixed_path,
    port_number,
)
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill
from podling.kube.objects.meta import Object

CLASS_ANNOTATION = "kubernetes.io/ingress.class"
PATH_TYPES = ("Exact", "ImplementationSpecific", "Prefix")
SCOPES = ("Cluster", "Namespace")

_FORBIDDEN_IN_PATHS = ("//", "/./", "/../", "%2f", "%2F")
_FORBIDDEN_ENDS = ("/..", "/.")
_NO_HOST = "must be a DNS name, not an IP address"

subdomain = text(names.dns_subdomain_errors)
segment = text(names.path_segment_errors)

_REFERENCE = (
    value("apiGroup", subdomain),
    required_value("kind", segment),
    required_value("name", segment),
)


def _validate_host(host: str, path: str) -> list[FieldError]:
    if "*" in host:
        errors = names.wildcard_subdomain_errors(host)
    else:
        errors = names.dns_subdomain_errors(host)
    return [FieldError.invalid(path, host, error) for error in errors]


def _validate_no_address(host: str, path: str) -> list[FieldError]:
    is_address = ip_validation.parse_address(host) is not None
    return [FieldError.invalid(path, host, _NO_HOST)] if is_address else []


def _validate_backend(backend: Object, path: str) -> list[FieldError]:
    resource, service = backend.get("resource"), backend.get("service")
    if resource is not None and service is not None:
        return [FieldError.invalid(path, "", "cannot set both resource and service backends")]
    if resource is not None:
        return check(_REFERENCE, resource, f"{path}.resource")
    if service is None:
        return [FieldError.invalid(path, "", "resource or service backend is required")]
    rules = (required_value("name", text(names.dns_label_errors)),)
    errors, port = check(rules, service, f"{path}.service"), service.get("port") or {}
    name, number = port.get("name"), port.get("number")
    if name and number:
        errors.append(FieldError.invalid(path, "", "cannot set both port name & port number"))
    elif name:
        errors += text(names.port_name_errors)(name, f"{path}.service.port.name")
    elif number:
        errors += port_number(number, f"{path}.service.port.number")
    else:
        errors.append(FieldError.required(path, "port name or number is required"))
    return errors


def _validate_path(rule: Object, path: str) -> list[FieldError]:
    kind, value_, where = rule.get("pathType"), rule.get("path") or "", f"{path}.path"
    if kind is None:
        return [FieldError.required(f"{path}.pathType", "pathType must be specified")]
    if kind not in PATH_TYPES:
        errors = [FieldError.not_supported(f"{path}.pathType", kind, PATH_TYPES)]
    else:
        is_free = kind == "ImplementationSpecific"
        errors = [
            FieldError.invalid(where, value_, error) for error in _path_errors(value_, is_free)
        ]
    return errors + _validate_backend(rule.get("backend") or {}, f"{path}.backend")


def _path_errors(path: str, is_free: bool) -> list[str]:
    if is_free and not path:
        return []
    errors = [] if path.startswith("/") else ["must be an absolute path"]
    if not is_free:
        errors += [f"must not contain '{part}'" for part in _FORBIDDEN_IN_PATHS if part in path]
        errors += [f"cannot end with '{end}'" for end in _FORBIDDEN_ENDS if path.endswith(end)]
    return errors


def _require_backend_or_rules(spec: Object, path: str) -> list[FieldError]:
    if spec.get("rules") or spec.get("defaultBackend") is not None:
        return []
    detail = "either `defaultBackend` or `rules` must be specified"
    return [FieldError.invalid(path, spec.get("rules"), detail)]


def _validate_balancer_host(host: str, path: str) -> list[FieldError]:
    return subdomain(host, path) + _validate_no_address(host, path)


class IngressStrategy(DeclaredStrategy):
    has_status = True
    has_generation = True
    new_status: ClassVar[Object] = {"loadBalancer": {}}
    rules = (
        under(
            "spec",
            _require_backend_or_rules,
            value("defaultBackend", _validate_backend),
            each(
                "rules",
                value("host", _validate_no_address, _validate_host),
                under("http", required("paths"), each("paths", _validate_path)),
            ),
            each(
                "tls",
                values("hosts", _validate_host),
                value("secretName", subdomain),
            ),
            value("ingressClassName", subdomain),
        ),
    )
    status_rules = (
        each(
            "loadBalancer.ingress",
            value("ip", ip_validation.address),
            value("hostname", _validate_balancer_host),
        ),
    )

    def default(self, obj: Object) -> None:
        obj.setdefault("spec", {})

    def validate(self, obj: Object) -> list[FieldError]:
        errors = super().validate(obj)
        annotation = meta.annotations(obj).get(CLASS_ANNOTATION)
        name = value_at(obj, "spec.ingressClassName")
        if annotation is not None and name is not None and annotation != name:
            detail = "must match `ingressClassName` when both are specified"
            path = f"annotations.{CLASS_ANNOTATION}"
            errors.append(FieldError.invalid(path, annotation, detail))
        return errors

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        """Validate an update; the class field and annotation must agree only on creation."""
        return new_errors(super().validate, new, old)

    def warnings(self, obj: Object) -> list[str]:
        named = value_at(obj, "spec.ingressClassName") is not None
        if named or CLASS_ANNOTATION not in meta.annotations(obj):
            return []
        return [
            f'annotation "{CLASS_ANNOTATION}" is deprecated, please use '
            "'spec.ingressClassName' instead"
        ]


def _validate_scope(parameters: Object, path: str) -> list[FieldError]:
    scope, namespace = parameters.get("scope"), parameters.get("namespace")
    where = f"{path}.namespace"
    if scope not in SCOPES:
        return [FieldError.not_supported(f"{path}.scope", scope, SCOPES)]
    if scope == "Cluster":
        detail = "`parameters.scope` is set to 'Cluster'"
        return [] if namespace is None else [FieldError.forbidden(where, detail)]
    if namespace is None:
        return [FieldError.required(where, "`parameters.scope` is set to 'Namespace'")]
    return text(names.dns_label_errors)(namespace, where)


class IngressClassStrategy(DeclaredStrategy):
    has_generation = True
    immutable = ("spec.controller",)
    rules = (
        required_value("spec.controller", longest(250), domain_prefixed_path),
        under("spec.parameters", *_REFERENCE, _validate_scope),
    )

    def default(self, obj: Object) -> None:
        parameters: Any = value_at(obj, "spec.parameters")
        if parameters is not None:
            fill(parameters, "scope", "Cluster")
