"""NetworkPolicy (API group networking.k8s.io/v1)."""

from collections.abc import Iterator

from podling.controlplane.apiserver.strategies.declared import DeclaredStrategy
from podling.controlplane.apiserver.strategies.validation import ip_validation
from podling.controlplane.apiserver.strategies.validation.rules import (
    Rule,
    check,
    each,
    maybe_one_of,
    selector,
    under,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    choice,
    required_value,
    values,
)
from podling.controlplane.apiserver.strategies.validation.values_validation import (
    port_number,
    port_number_or_name,
)
from podling.kube.objects.errors import FieldError
from podling.kube.objects.filling import fill, fill_zero, items, section
from podling.kube.objects.meta import Object

DIRECTIONS = {"ingress": "from", "egress": "to"}
"""For each rule list of a NetworkPolicy, the field of a rule that holds the peers."""
POLICY_TYPES = ("Ingress", "Egress")


def _validate_port(rule: Object, path: str) -> list[FieldError]:
    port, end = rule.get("port"), rule.get("endPort")
    if port is None:
        errors, detail = [], "may not be specified when `port` is not specified"
    else:
        errors, detail = port_number_or_name(port, f"{path}.port"), ""
        if not isinstance(port, int):
            detail = "may not be specified when `port` is non-numeric"
    if end is None:
        return errors
    if not detail:
        errors += port_number(end, f"{path}.endPort")
        detail = "must be greater than or equal to `port`" if end < port else ""
    return [*errors, FieldError.invalid(f"{path}.endPort", end, detail)] if detail else errors


def _validate_exceptions(block: Object, path: str) -> list[FieldError]:
    whole, errors = ip_validation.parse_network(block.get("cidr") or ""), []
    for index, exception in enumerate(block.get("except") or ()):
        where = f"{path}.except[{index}]"
        errors += ip_validation.network(exception, where)
        part = ip_validation.parse_network(exception)
        if whole is None or part is None:
            continue
        is_inside = part.version == whole.version and part.network_address in whole
        if not is_inside or whole.prefixlen >= part.prefixlen:
            detail = "must be a strict subset of `cidr`"
            errors.append(FieldError.invalid(where, exception, detail))
    return errors


def _validate_peer(peer: Object, path: str) -> list[FieldError]:
    rules = (
        selector("podSelector"),
        selector("namespaceSelector"),
        under(
            "ipBlock",
            required_value("cidr", ip_validation.network),
            _validate_exceptions,
        ),
    )
    errors = check(rules, peer, path)
    kinds = [field for field in peer if peer[field] is not None]
    if not kinds:
        errors.append(FieldError.required(path, "must specify a peer"))
    elif len(kinds) > 1 and "ipBlock" in kinds:
        detail = "may not specify both ipBlock and another peer"
        errors.append(FieldError.forbidden(path, detail))
    return errors


def _rules(direction: str) -> Rule:
    return each(
        direction,
        each("ports", maybe_one_of("protocol", "TCP", "UDP", "SCTP"), _validate_port),
        each(DIRECTIONS[direction], _validate_peer),
    )


def _validate_types(spec: Object, path: str) -> list[FieldError]:
    types = spec.get("policyTypes") or ()
    if len(types) > len(POLICY_TYPES):
        detail = "may not specify more than two policyTypes"
        return [FieldError.invalid(f"{path}.policyTypes", types, detail)]
    return values("policyTypes", choice(*POLICY_TYPES))(spec, path)


class NetworkPolicyStrategy(DeclaredStrategy):
    has_generation = True
    rules = (
        under(
            "spec", selector("podSelector"), _rules("ingress"), _rules("egress"), _validate_types
        ),
    )

    def default(self, obj: Object) -> None:
        spec = section(obj, "spec")
        section(spec, "podSelector")
        types = ["Ingress", "Egress"] if spec.get("egress") else ["Ingress"]
        fill_zero(spec, "policyTypes", types)
        for direction in DIRECTIONS:
            for rule in items(spec, direction):
                for port in items(rule, "ports"):
                    fill(port, "protocol", "TCP")

    def warnings(self, obj: Object) -> list[str]:
        return [
            warning
            for cidr, path in _networks(obj.get("spec") or {})
            for warning in ip_validation.network_warnings(cidr, path)
        ]


def _networks(spec: Object) -> Iterator[tuple[str, str]]:
    """Every CIDR value of a policy, with its path."""
    for direction, peers in DIRECTIONS.items():
        for index, rule in enumerate(items(spec, direction)):
            for place, peer in enumerate(items(rule, peers)):
                block = peer.get("ipBlock") or {}
                path = f"spec.{direction}[{index}].{peers}[{place}].ipBlock"
                if block.get("cidr"):
                    yield block["cidr"], f"{path}.cidr"
                for number, exception in enumerate(block.get("except") or ()):
                    yield exception, f"{path}.except[{number}]"
