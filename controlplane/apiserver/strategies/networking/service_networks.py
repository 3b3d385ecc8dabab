"""IPAddress and ServiceCIDR (API group networking.k8s.io/v1): the addresses of Services."""

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.validation import ip_validation
from podling.controlplane.apiserver.strategies.validation.metadata_validation import IMMUTABLE
from podling.controlplane.apiserver.strategies.validation.rules import required, under, value_at
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    required_value,
    text,
    unless_empty,
    value,
)
from podling.kube.objects import names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

_segment = text(names.path_segment_errors)


class IPAddressStrategy(DeclaredStrategy):
    immutable = ("spec.parentRef",)
    rules = (
        required("spec.parentRef"),
        under(
            "spec.parentRef",
            unless_empty("group", text(names.dns_subdomain_errors)),
            required_value("resource", _segment),
            required_value("name", _segment),
            value("namespace", _segment),
        ),
    )

    def name_errors(self, name: str) -> list[str]:
        """Require the name to be an IP address in canonical form."""
        return ip_validation.canonical_address_errors(name)


def _validate_networks(spec: Object, path: str) -> list[FieldError]:
    cidrs, path = spec.get("cidrs") or [], f"{path}.cidrs"
    if not cidrs:
        return [FieldError.required(path, "at least one CIDR required")]
    if len(cidrs) > 2:
        return [FieldError.invalid(path, spec, "may only hold up to 2 values")]
    errors: list[FieldError] = []
    for index, cidr in enumerate(cidrs):
        errors += ip_validation.canonical_network(cidr, f"{path}[{index}]")
    if len(cidrs) == 2 and not errors and (":" in cidrs[0]) == (":" in cidrs[1]):
        detail = (
            "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and "
            "2001:db8::/64"
        )
        errors.append(FieldError.invalid(path, cidrs, detail))
    return errors


class ServiceCIDRStrategy(DeclaredStrategy):
    has_status = True
    status_metadata = ()
    rules = (lambda obj, path: _validate_networks(obj.get("spec") or {}, "spec"),)

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        """Allow only one change to the CIDRs: adding a second to the first."""
        errors = super().validate_update(new, old)
        before, after = value_at(old, "spec.cidrs") or [], value_at(new, "spec.cidrs") or []
        if len(before) != len(after) and (len(before), len(after)) != (1, 2):
            return [*errors, FieldError.invalid("spec.cidrs", after, IMMUTABLE)]
        return errors + [
            FieldError.invalid(f"spec.cidrs[{index}]", after[index], IMMUTABLE)
            for index, cidr in enumerate(before)
            if after[index] != cidr
        ]
