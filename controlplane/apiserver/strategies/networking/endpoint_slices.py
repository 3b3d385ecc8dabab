"""EndpointSlice (API group discovery.k8s.io/v1)."""

from typing import Any

from podling.controlplane.apiserver.strategies.base import BaseStrategy
from podling.controlplane.apiserver.strategies.networking.service_validation import app_protocol
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.strategies.validation import ip_validation, values_validation
from podling.controlplane.apiserver.strategies.validation.metadata_validation import IMMUTABLE
from podling.controlplane.apiserver.strategies.validation.rules import check, each, matches, recent
from podling.controlplane.apiserver.strategies.validation.value_rules import at_most, unique, value
from podling.controlplane.apiserver.strategies.validation.values_validation import PROTOCOLS
from podling.kube.kinds import Kind
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill, items
from podling.kube.objects.meta import Object

ADDRESS_TYPES = ("FQDN", "IPv4", "IPv6")
MAX_ENDPOINTS = 1000
MAX_ADDRESSES = 100
MAX_PORTS = 20000

_HINTS = [
    rule
    for field, errors in (
        ("forZones", names.label_value_errors),
        ("forNodes", names.dns_subdomain_errors),
    )
    for rule in (
        value(field, at_most(8)),
        each(field, matches("name", errors)),
        unique(field, "name"),
    )
]


class EndpointSliceStrategy(BaseStrategy):
    """The EndpointSlice strategy. `allow_loopback` accepts the pod IPs of the loopback network."""

    has_generation = True

    def __init__(self, kind: Kind, *, allow_loopback: bool) -> None:
        super().__init__(kind)
        self._allow_loopback = allow_loopback

    def default(self, obj: Object) -> None:
        for endpoint in items(obj, "endpoints"):
            fill(endpoint, "conditions", {})
        for port in items(obj, "ports"):
            fill(port, "name", "")
            fill(port, "protocol", "TCP")

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        super().prepare_create(obj, context)
        _drop_topology(obj)

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        super().prepare_update(new, old, context)
        if new.get("endpoints") != old.get("endpoints"):
            _drop_topology(new)

    def generation_of(self, obj: Object) -> Any:
        return obj | {"metadata": meta.labels(obj)}

    def validate(self, obj: Object) -> list[FieldError]:
        errors = super().validate(obj)
        errors += values_validation.one_of(obj, "addressType", ADDRESS_TYPES, "")
        errors = [_at_root(error) for error in errors]
        endpoints = obj.get("endpoints") or ()
        if len(endpoints) > MAX_ENDPOINTS:
            errors.append(FieldError.too_many("endpoints", len(endpoints), MAX_ENDPOINTS))
            return errors
        for index, endpoint in enumerate(endpoints):
            path = f"endpoints[{index}]"
            errors += self._validate_endpoint(endpoint, obj.get("addressType", ""), path)
        return errors + _validate_ports(obj)

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        errors = super().validate_update(new, old)
        if new.get("addressType") != old.get("addressType"):
            errors.append(FieldError.invalid("addressType", new.get("addressType"), IMMUTABLE))
        return errors

    def _validate_endpoint(self, endpoint: Object, type_: str, path: str) -> list[FieldError]:
        addresses = endpoint.get("addresses") or ()
        if not addresses:
            text = "must contain at least 1 address"
            return [FieldError.required(f"{path}.addresses", text)]
        if len(addresses) > MAX_ADDRESSES:
            return [FieldError.too_many(f"{path}.addresses", len(addresses), MAX_ADDRESSES)]
        errors: list[FieldError] = []
        for index, address in enumerate(addresses):
            errors += self._validate_address(address, type_, f"{path}.addresses[{index}]")
        if (hostname := endpoint.get("hostname")) is not None:
            errors += values_validation.dns_label(hostname, f"{path}.hostname")
        node = endpoint.get("nodeName")
        if node is not None and (texts := names.dns_subdomain_errors(node)):
            errors += recent(FieldError.invalid(f"{path}.nodeName", node, text) for text in texts)
        if hints := endpoint.get("hints"):
            errors += check(_HINTS, hints, f"{path}.hints")
        return errors

    def _validate_address(self, address: str, type_: str, path: str) -> list[FieldError]:
        is_ordinary = ip_validation.is_ordinary_ipv4(address, allow_loopback=self._allow_loopback)
        if is_ordinary and type_ == "IPv4":
            return []
        if type_ == "FQDN":
            texts = names.dns_subdomain_errors(address.removesuffix("."))
            if not texts and "." not in address.removesuffix("."):
                texts = ["should be a domain with at least two segments separated by dots"]
            if not texts:
                labels = address.removesuffix(".").split(".")
                return recent(
                    error for label in labels for error in values_validation.dns_label(label, path)
                )
            return [FieldError.invalid(path, address, text) for text in texts]
        parsed = ip_validation.parse_address(address)
        if parsed is not None and type_ != f"IPv{parsed.version}":
            return [FieldError.invalid(path, address, f"must be an {type_} address")]
        return ip_validation.endpoint_address(address, path, allow_loopback=self._allow_loopback)


def _drop_topology(obj: Object) -> None:
    """Drop the field that only the version v1beta1 could write."""
    for endpoint in items(obj, "endpoints"):
        if "deprecatedTopology" in endpoint:
            del endpoint["deprecatedTopology"]


def _at_root(error: FieldError) -> FieldError:
    """Remove the leading dot from the error path of a top-level field."""
    return FieldError(error.field.removeprefix("."), error.reason, error.message)


def _validate_ports(obj: Object) -> list[FieldError]:
    errors: list[FieldError] = []
    ports = obj.get("ports") or ()
    if len(ports) > MAX_PORTS:
        return [FieldError.too_many("ports", len(ports), MAX_PORTS)]
    seen: set[str] = set()
    for index, port in enumerate(ports):
        path, name = f"ports[{index}]", port.get("name") or ""
        if name:
            errors += values_validation.dns_label(name, f"{path}.name")
        if name in seen:
            errors.append(FieldError.duplicate(f"{path}.name", name))
        seen.add(name)
        errors += values_validation.one_of(port, "protocol", PROTOCOLS, path)
        errors += value("appProtocol", app_protocol)(port, path)
    return errors
