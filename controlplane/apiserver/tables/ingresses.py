"""Table columns for Ingresses, network policies and related networking kinds."""

from collections.abc import Iterator

from podling.controlplane.apiserver.tables.columns import AGE, NAME, text
from podling.controlplane.apiserver.tables.field_cells import NONE, Cell, field, fields, joined
from podling.kube.objects import label_selectors, meta
from podling.kube.objects.meta import Object

DEFAULT_CLASS = "ingressclass.kubernetes.io/is-default-class"
_SHOWN = 3
"""The most hosts or endpoints that a cell lists."""


def _hosts(obj: Object) -> str:
    rules = field("spec.rules", ())(obj)
    named = [rule["host"] for rule in rules[:_SHOWN] if rule.get("host")]
    if not named:
        return "*"
    more = f" + {len(rules) - _SHOWN} more..." if len(rules) > _SHOWN else ""
    return ",".join(named) + more


def _address(obj: Object) -> str:
    points = field("status.loadBalancer.ingress", ())(obj)
    return ",".join(sorted({point.get("ip") or point.get("hostname", "") for point in points}))


def _ports(obj: Object) -> str:
    return "80, 443" if field("spec.tls", ())(obj) else "80"


def _class_name(obj: Object) -> str:
    is_default = meta.annotations(obj).get(DEFAULT_CLASS) == "true"
    return f"{meta.name(obj)} (default)" if is_default else meta.name(obj)


def _parameters(obj: Object) -> str:
    found = field("spec.parameters", None)(obj)
    if found is None:
        return NONE
    group = f".{found['apiGroup']}" if found.get("apiGroup") else ""
    return f"{found.get('kind')}{group}/{found.get('name')}"


def _selector(path: str) -> Cell:
    def cell(obj: Object) -> str:
        found = label_selectors.from_object(field(path, {})(obj))
        return str(found) or NONE

    return cell


def _endpoints(obj: Object) -> str:
    found = list(_every_endpoint(obj))
    if not found:
        return NONE if not obj.get("subsets") else ""
    more = f" + {len(found) - _SHOWN} more..." if len(found) > _SHOWN else ""
    return ",".join(found[:_SHOWN]) + more


def _every_endpoint(obj: Object) -> Iterator[str]:
    for subset in obj.get("subsets") or ():
        addresses = [address.get("ip", "") for address in subset.get("addresses") or ()]
        if not subset.get("ports"):
            yield from addresses
        for port in subset.get("ports") or ():
            for address in addresses:
                host = f"[{address}]" if ":" in address else address
                yield f"{host}:{port.get('port')}"


def _parent(obj: Object) -> str:
    found = field("spec.parentRef", None)(obj)
    if found is None:
        return NONE
    group = f".{found['group']}" if found.get("group") else ""
    parts = (f"{found.get('resource')}{group}".lower(), found.get("namespace"), found.get("name"))
    return "/".join(part for part in parts if part)


INGRESSES = fields(
    NAME,
    (
        text("Class", "IngressClass, which says who serves it."),
        field("spec.ingressClassName", NONE),
    ),
    (text("Hosts", "Hosts whose requests it is about."), _hosts),
    (text("Address", "Where it is reached."), _address),
    (text("Ports", "Where it listens."), _ports),
    AGE,
)

INGRESS_CLASSES = fields(
    (NAME, _class_name),
    (text("Controller", "Who serves Ingresses of the class."), "spec.controller"),
    (text("Parameters", "An object that says more."), _parameters),
    AGE,
)

NETWORK_POLICIES = fields(
    NAME, (text("Pod-Selector", "Pods that it is about."), _selector("spec.podSelector")), AGE
)

ENDPOINTS = fields(
    NAME, (text("Endpoints", "Addresses and ports that are ready."), _endpoints), AGE
)

IP_ADDRESSES = fields(NAME, (text("ParentRef", "Whose address it is."), _parent))

SERVICE_CIDRS = fields(
    NAME, (text("CIDRs", "Where addresses are from."), joined("spec.cidrs")), AGE
)
