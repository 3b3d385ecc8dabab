"""Endpoints (core/v1), which EndpointSlices have replaced."""

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.networking.service_validation import app_protocol
from podling.controlplane.apiserver.strategies.validation import ip_validation
from podling.controlplane.apiserver.strategies.validation.rules import Rule, check, each, one_of
from podling.controlplane.apiserver.strategies.validation.value_rules import text, value
from podling.controlplane.apiserver.strategies.validation.values_validation import port_number
from podling.kube.kinds import Kind
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill_zero, items
from podling.kube.objects.meta import Object


class EndpointsStrategy(DeclaredStrategy):
    """The Endpoints strategy. `allow_loopback` accepts the pod IPs of the loopback network."""

    allow_create_on_update = True

    def __init__(self, kind: Kind, *, allow_loopback: bool) -> None:
        super().__init__(kind)
        self._allow_loopback = allow_loopback
        self._addresses: tuple[Rule, ...] = (
            self._validate_ip,
            value("hostname", text(names.dns_label_errors)),
            value("nodeName", text(names.dns_subdomain_errors)),
        )

    def default(self, obj: Object) -> None:
        for subset in items(obj, "subsets"):
            for port in items(subset, "ports"):
                fill_zero(port, "protocol", "TCP")

    def validate(self, obj: Object) -> list[FieldError]:
        return [*super().validate(obj), *check((each("subsets", self._validate_subset),), obj, "")]

    def _validate_subset(self, subset: Object, path: str) -> list[FieldError]:
        errors: list[FieldError] = []
        if not subset.get("addresses") and not subset.get("notReadyAddresses"):
            detail = "must specify `addresses` or `notReadyAddresses`"
            errors.append(FieldError.required(path, detail))
        rules = (
            each("addresses", *self._addresses),
            each("notReadyAddresses", *self._addresses),
            each(
                "ports",
                _named if len(subset.get("ports") or ()) > 1 else _unnamed,
                value("name", text(names.dns_label_errors)),
                one_of("protocol", "SCTP", "TCP", "UDP"),
                value("appProtocol", app_protocol),
            ),
        )
        return errors + check(rules, subset, path)

    def _validate_ip(self, address: Object, path: str) -> list[FieldError]:
        return ip_validation.endpoint_address(
            address.get("ip") or "", f"{path}.ip", allow_loopback=self._allow_loopback
        )

    def warnings(self, obj: Object) -> list[str]:
        return [
            warning
            for index, subset in enumerate(items(obj, "subsets"))
            for field in ("addresses", "notReadyAddresses")
            for place, address in enumerate(items(subset, field))
            for warning in ip_validation.address_warnings(
                address.get("ip") or "", f"subsets[{index}].{field}[{place}].ip"
            )
        ]


def _unnamed(port: Object, path: str) -> list[FieldError]:
    return port_number(port.get("port") or 0, f"{path}.port")


def _named(port: Object, path: str) -> list[FieldError]:
    """Validate a port that is one of several, and therefore needs a name."""
    missing = [] if port.get("name") else [FieldError.required(f"{path}.name")]
    return missing + _unnamed(port, path)
