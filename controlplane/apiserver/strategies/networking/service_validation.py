"""Validation of a Service. Source: kube-apiserver's `ValidateService`, texts included."""

from podling.controlplane.apiserver.strategies.validation import ip_validation, values_validation
from podling.controlplane.apiserver.strategies.validation.metadata_validation import (
    IMMUTABLE,
    validate_labels,
)
from podling.controlplane.apiserver.strategies.validation.rules import (
    check,
    each,
    forbidden,
    matches,
    maybe_one_of,
    recent,
    value_at,
)
from podling.controlplane.apiserver.strategies.validation.value_rules import (
    choice,
    unique,
    value,
    values,
)
from podling.controlplane.apiserver.strategies.validation.values_validation import PROTOCOLS
from podling.kube.objects import meta, names
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

EXTERNAL_NAME, NODE_PORT, LOAD_BALANCER = "ExternalName", "NodePort", "LoadBalancer"
TYPES = ("ClusterIP", EXTERNAL_NAME, LOAD_BALANCER, NODE_PORT)
HEADLESS = "None"
TRAFFIC_POLICIES = ("Cluster", "Local")
MAX_AFFINITY_SECONDS = 86400
HEALTH_CHECK_PORT = "healthCheckNodePort"
BALANCER_FIELDS = ("allocateLoadBalancerNodePorts", "loadBalancerClass")
"""The fields that are cleared when a Service stops being a LoadBalancer."""
SOURCE_RANGES = "service.beta.kubernetes.io/load-balancer-source-ranges"
TOPOLOGY_MODE = "service.kubernetes.io/topology-mode"
TOPOLOGY_HINTS = "service.kubernetes.io/topology-aware-hints"
SINGLE_STACK = "SingleStack"
FAMILY_FIELDS = ("clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy")
_ONLY_BALANCERS = "may only be used when `type` is 'LoadBalancer'"


def app_protocol(name: str, path: str) -> list[FieldError]:
    return recent(values_validation.qualified_name(name, path))


_FAMILY_RULES = (
    unique("ipFamilies"),
    values("ipFamilies", choice("IPv4", "IPv6")),
    maybe_one_of("ipFamilyPolicy", "PreferDualStack", "RequireDualStack", SINGLE_STACK),
)
_RULES = (
    values("externalIPs", ip_validation.endpoint_address),
    maybe_one_of("trafficDistribution", "PreferClose", "PreferSameNode", "PreferSameZone"),
    matches("loadBalancerClass", names.qualified_name_errors),
    each("ports", value("appProtocol", app_protocol)),
)


def is_externally_accessible(spec: Object) -> bool:
    kind = spec.get("type")
    return kind in (NODE_PORT, LOAD_BALANCER) or (
        kind == "ClusterIP" and bool(spec.get("externalIPs"))
    )


def needs_health_check(spec: Object) -> bool:
    return spec.get("type") == LOAD_BALANCER and spec.get("externalTrafficPolicy") == "Local"


def validate_service_spec(spec: Object) -> list[FieldError]:
    kind, headless = spec.get("type"), spec.get("clusterIP") == HEADLESS
    errors = values_validation.one_of(spec, "type", TYPES, "spec")
    if not spec.get("ports") and not headless and kind != EXTERNAL_NAME:
        errors.append(FieldError.required("spec.ports"))
    if kind == EXTERNAL_NAME:
        errors += _validate_external_name(spec)
    elif kind in (NODE_PORT, LOAD_BALANCER) and headless:
        text = f"may not be set to 'None' for {kind} services"
        errors.append(FieldError.invalid("spec.clusterIPs[0]", HEADLESS, text))
    malformed = [
        *check(_FAMILY_RULES, spec, "spec"),
        *_validate_addresses(spec),
        *_validate_families(spec),
    ]
    errors += malformed or _validate_single_stack(spec)
    errors += check(_RULES, spec, "spec")
    errors += _validate_load_balancer(spec)
    errors += _validate_affinity(spec)
    errors += _validate_ports(spec)
    errors += validate_labels(spec.get("selector") or {}, "spec.selector")
    for field in ("internalTrafficPolicy", "externalTrafficPolicy"):
        errors += values_validation.maybe_one_of(spec, field, TRAFFIC_POLICIES, "spec")
    if spec.get("externalTrafficPolicy") and not is_externally_accessible(spec):
        text = "may only be set for externally-accessible services"
        policy = spec["externalTrafficPolicy"]
        errors.append(FieldError.invalid("spec.externalTrafficPolicy", policy, text))
    return errors


def validate_service_annotations(service: Object) -> list[FieldError]:
    """Validate the annotations that are older spellings of other settings."""
    annotations, spec, errors = meta.annotations(service), service.get("spec") or {}, []
    mode = annotations.get(TOPOLOGY_MODE)
    if mode is not None and mode != annotations.get(TOPOLOGY_HINTS, mode):
        text = f"must match annotations[{TOPOLOGY_HINTS}] when both are specified"
        errors.append(FieldError.invalid(f"metadata.annotations[{TOPOLOGY_MODE}]", mode, text))
    if SOURCE_RANGES in annotations and not spec.get("loadBalancerSourceRanges"):
        path, ranges = f"metadata.annotations[{SOURCE_RANGES}]", annotations[SOURCE_RANGES].strip()
        if spec.get("type") != LOAD_BALANCER:
            errors.append(FieldError.forbidden(path, _ONLY_BALANCERS))
        for cidr in ranges.split(",") if ranges else ():
            errors += ip_validation.network(cidr.strip(), path)
    return errors


def validate_service_spec_update(new: Object, old: Object) -> list[FieldError]:
    """Reject changes to an assigned primary cluster IP, and to a load balancer's class."""
    name = new.get("loadBalancerClass")
    if new.get("type") == old.get("type") == LOAD_BALANCER and name != old.get("loadBalancerClass"):
        return [FieldError.invalid("spec.loadBalancerClass", name, "may not change once set")]
    port = old.get(HEALTH_CHECK_PORT)
    if port and needs_health_check(new) and new.get(HEALTH_CHECK_PORT) != port:
        return [FieldError.forbidden(f"spec.{HEALTH_CHECK_PORT}", IMMUTABLE)]
    if EXTERNAL_NAME in (new.get("type"), old.get("type")):
        return []
    policy = new.get("ipFamilyPolicy")
    if policy != SINGLE_STACK and len(new.get("ipFamilies", ())) < len(old.get("ipFamilies", ())):
        text = "must be 'SingleStack' to release the secondary IP family"
        return [FieldError.invalid("spec.ipFamilyPolicy", policy, text)]
    before, after = old.get("clusterIPs") or [], new.get("clusterIPs") or []
    if not before or before[:1] == after[:1]:
        return []
    if not after:
        text = "primary clusterIP can not be unset"
        return [FieldError.invalid("spec.clusterIPs[0]", after, text)]
    return [FieldError.invalid("spec.clusterIPs[0]", after, "may not change once set")]


def validate_service_status(service: Object) -> list[FieldError]:
    """Validate the load balancer addresses in a Service's status."""
    path = "status.loadBalancer.ingress"
    if value_at(service, path) and value_at(service, "spec.type") != LOAD_BALANCER:
        return [FieldError.forbidden(path, "may only be used when `spec.type` is 'LoadBalancer'")]
    return each(path, _validate_ingress)(service, "")


def _validate_ingress(ingress: Object, path: str) -> list[FieldError]:
    errors = check(
        (maybe_one_of("ipMode", "Proxy", "VIP"), matches("hostname", names.dns_subdomain_errors)),
        ingress,
        path,
    )
    if ingress.get("ip"):
        errors += ip_validation.address(ingress["ip"], f"{path}.ip")
    elif ingress.get("ipMode"):
        text = "may not be specified when `ip` is not set"
        errors.append(FieldError.forbidden(f"{path}.ipMode", text))
    if ip_validation.parse_address(ingress.get("hostname") or ""):
        text = "must be a DNS name, not an IP address"
        errors.append(FieldError.invalid(f"{path}.hostname", ingress["hostname"], text))
    return errors


def _validate_families(spec: Object) -> list[FieldError]:
    path, addresses = "spec.clusterIPs", spec.get("clusterIPs") or []
    if HEADLESS in addresses:
        text = "'None' must be the first and only value"
        is_followed = addresses[0] == HEADLESS and len(addresses) > 1
        return [FieldError.invalid(path, addresses, text)] if is_followed else []
    found = ["IPv6" if ":" in address else "IPv4" for address in addresses]
    if len(found) > len(set(found)):
        text = "may specify no more than one IP for each IP family"
        return [FieldError.invalid(path, addresses, text)]
    text = "expected an {} value as indicated by `ipFamilies[{}]`"
    return [
        FieldError.invalid(f"{path}[{index}]", addresses[index], text.format(family, index))
        for index, family in enumerate((spec.get("ipFamilies") or [])[: len(found)])
        if family != found[index]
    ]


def _validate_external_name(spec: Object) -> list[FieldError]:
    # Upstream has copied a single address to the list by now, and names only that.
    listed = {"clusterIPs": spec.get("clusterIPs") or spec.get("clusterIP")}
    rule = forbidden("may not be set for ExternalName services", *FAMILY_FIELDS[1:])
    errors = rule(spec | listed, "spec")
    name = (spec.get("externalName") or "").removesuffix(".")
    if not name:
        errors.append(FieldError.required("spec.externalName"))
    else:
        texts = names.dns_subdomain_errors(name)
        errors += [FieldError.invalid("spec.externalName", name, text) for text in texts]
    return errors


def _validate_addresses(spec: Object) -> list[FieldError]:
    errors: list[FieldError] = []
    addresses = spec.get("clusterIPs") or []
    for index, address in enumerate(addresses):
        if address != HEADLESS or addresses[0] != HEADLESS:
            errors += ip_validation.address(address, f"spec.clusterIPs[{index}]")
    if addresses and spec.get("clusterIP") and addresses[0] != spec["clusterIP"]:
        text = "first value must match `clusterIP`"
        errors.append(FieldError.invalid("spec.clusterIPs", addresses, text))
    elif addresses and not spec.get("clusterIP"):
        text = "must be empty when `clusterIP` is not specified"
        errors.append(FieldError.invalid("spec.clusterIPs", addresses, text))
    return errors


def _validate_single_stack(spec: Object) -> list[FieldError]:
    errors = []
    for field, called in (("clusterIPs", "cluster IPs"), ("ipFamilies", "IP families")):
        if spec.get("ipFamilyPolicy") == SINGLE_STACK and len(set(spec.get(field) or ())) > 1:
            text = (
                "must be 'RequireDualStack' or 'PreferDualStack' "
                f"when multiple {called} are specified"
            )
            errors.append(FieldError.invalid("spec.ipFamilyPolicy", SINGLE_STACK, text))
    return errors


def _validate_load_balancer(spec: Object) -> list[FieldError]:
    errors = [
        FieldError.forbidden(f"spec.{field}", _ONLY_BALANCERS)
        for field in (*BALANCER_FIELDS, "loadBalancerSourceRanges")
        if spec.get(field) not in (None, []) and spec.get("type") != LOAD_BALANCER
    ]
    if spec.get(HEALTH_CHECK_PORT) and not needs_health_check(spec):
        text = (
            "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'"
        )
        errors.append(
            FieldError.invalid(f"spec.{HEALTH_CHECK_PORT}", spec[HEALTH_CHECK_PORT], text)
        )
    for index, cidr in enumerate(spec.get("loadBalancerSourceRanges") or ()):
        errors += ip_validation.network(cidr.strip(), f"spec.LoadBalancerSourceRanges[{index}]")
    return errors


def _validate_affinity(spec: Object) -> list[FieldError]:
    choices = ("ClientIP", "None")
    errors = values_validation.one_of(spec, "sessionAffinity", choices, "spec")
    client = (spec.get("sessionAffinityConfig") or {}).get("clientIP") or {}
    seconds = client.get("timeoutSeconds")
    if seconds is not None and not 0 < seconds <= MAX_AFFINITY_SECONDS:
        path = "spec.sessionAffinityConfig.clientIP.timeoutSeconds"
        text = f"must be greater than 0 and less than {MAX_AFFINITY_SECONDS}"
        errors.append(FieldError.invalid(path, seconds, text))
    return errors


def _validate_ports(spec: Object) -> list[FieldError]:
    errors: list[FieldError] = []
    ports = spec.get("ports") or ()
    seen_names: set[str] = set()
    seen_ports: set[tuple[str, int]] = set()
    seen_node_ports: set[tuple[str, int]] = set()
    for index, port in enumerate(ports):
        path = f"spec.ports[{index}]"
        errors += _validate_port(port, path, named=len(ports) > 1)
        name, number = port.get("name") or "", port.get("port") or 0
        if name and name in seen_names:
            errors.append(FieldError.duplicate(f"{path}.name", name))
        seen_names.add(name)
        key = port.get("protocol") or "", number
        if key in seen_ports:
            errors.append(FieldError.duplicate(path, {"protocol": key[0], "port": number}))
        seen_ports.add(key)
        if node_port := port.get("nodePort"):
            if (key[0], node_port) in seen_node_ports:
                errors.append(FieldError.duplicate(f"{path}.nodePort", node_port))
            seen_node_ports.add((key[0], node_port))
        if port.get("nodePort") and spec.get("type") not in (NODE_PORT, LOAD_BALANCER):
            text = f"may not be used when `type` is '{spec.get('type')}'"
            errors.append(FieldError.forbidden(f"{path}.nodePort", text))
    return errors


def _validate_port(port: Object, path: str, *, named: bool) -> list[FieldError]:
    errors: list[FieldError] = []
    name = port.get("name") or ""
    if name:
        errors += values_validation.dns_label(name, f"{path}.name")
    elif named:
        errors.append(FieldError.required(f"{path}.name"))
    errors += values_validation.port_number(port.get("port") or 0, f"{path}.port")
    errors += values_validation.one_of(port, "protocol", PROTOCOLS, path)
    errors += values_validation.port_number_or_name(port.get("targetPort"), f"{path}.targetPort")
    if node_port := port.get("nodePort"):
        errors += values_validation.port_number(node_port, f"{path}.nodePort")
    return errors
