"""Decides what the view shows: for each Service, its sources and its endpoints. Pure."""

import contextlib
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from podling.diagnosis.owner_summary import last_seen
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.gateway.api import MALFORMED
from podling.proxy.routes import entrances
from podling.proxy.services import routing_table
from podling.proxy.traffic import CONNECTIONS, FROM, IN_KERNEL, REQUESTS, TO, Edge
from podling.tools.ui.views.traffic import sources
from podling.tools.ui.views.traffic.rates import Rate
from podling.tools.ui.views.traffic.sources import SOURCES_MAX, Source

SERVICES_MAX: Final = 30
ENDPOINTS_MAX: Final = 12
DENIALS_MAX: Final = 20
REFUSED: Final = "Refused calls are not counted, because they reach no proxy."
CARRIED: Final = "Errors are not measured for the connections that the kernel carries."
OPAQUE: Final = "HTTP errors within connections are not measured."
Json = dict[str, Any]
_ByUnit = defaultdict[str, Rate]


@dataclass(frozen=True, slots=True)
class Facts:
    """The cluster at one moment."""

    services: Mapping[str, Object]
    backends: Sequence[tuple[str, Source, str]]
    """What `sources.backends` returns for all Ingresses and routes."""
    slices_of: Callable[[str], Iterable[Object]]
    pod_at: Callable[[str], Object | None]
    rates: Mapping[str, Mapping[Edge, Rate]]
    ejected: Mapping[tuple[str, str], list[str]]
    denials: Sequence[Object]
    """The Events about connections that policies have denied."""
    callers: Mapping[str, Sequence[Source]] = field(default_factory=dict)
    """Who has connected to each Service earlier."""
    unserved: Mapping[str, str] = field(default_factory=dict)
    """What `Rates.unserved` returns."""


def picture(facts: Facts, search: str) -> Json:
    """Show the Services whose NAMESPACE/NAME contains `search`, those with trouble first."""
    search = search.lower()
    routes: defaultdict[str, dict[Source, list[str]]] = defaultdict(dict)
    for key, source, detail in facts.backends:
        routes[key].setdefault(source, []).append(detail)
    used = routes.keys() | facts.rates.keys() & facts.services.keys()
    others = {key for key, each in facts.services.items() if search or not _is_plumbing(each)}
    keys = [key for key in used | others if search in key]
    troubled = {key for key in keys if _has_trouble(facts, key)}

    def place(key: str) -> tuple[bool, bool, bool, str]:
        return key not in troubled, key not in used, key.startswith("kube-system/"), key

    def rank(key: str) -> tuple[object, ...]:
        rates = facts.rates.get(key, {}).items()
        total = sum(rate.total for edge, rate in rates if edge.side == FROM)
        return key not in troubled, -total, place(key)

    shown = sorted(sorted(keys, key=rank)[:SERVICES_MAX], key=place)
    denials = [e for e in facts.denials if search in (_denied_key(e) + e["message"]).lower()]
    denials.sort(key=lambda event: (last_seen(event), event["message"]), reverse=True)
    return {
        "services": [_service(facts, key, routes[key]) for key in shown],
        "total": len(keys),
        "denials": list(map(_denial, denials[:DENIALS_MAX])),
    }


def _is_plumbing(service: Object) -> bool:
    is_system = (
        meta.namespace(service) == "kube-system" or meta.key(service) == "default/kubernetes"
    )
    return is_system or entrances.is_entrance(meta.labels(service))


def _has_trouble(facts: Facts, key: str) -> bool:
    is_failing = any(rate.failed for rate in facts.rates.get(key, {}).values())
    has_ejected = any(service == key for service, _ in facts.ejected)
    if is_failing or has_ejected or key in facts.unserved or key not in facts.services:
        return True
    if _proxied_ports(facts.services[key]):
        return bool(_closed_ports(facts, key))
    return bool(_problem(facts.services[key], _endpoints(facts, key, {}), ()))


def _proxied_ports(service: Object | None) -> Sequence[routing_table.ServicePort]:
    with contextlib.suppress(*MALFORMED):
        return routing_table.read_service(service).ports if service else ()
    return ()


def _closed_ports(facts: Facts, key: str) -> list[int]:
    """Return the ports without an endpoint, at which no proxy listens and all calls are refused."""
    behind = []
    for each in facts.slices_of(key):
        with contextlib.suppress(*MALFORMED):
            behind += [
                port for port in routing_table.read_slice(each) if port.ready or port.draining
            ]
    return [
        port.port
        for port in _proxied_ports(facts.services.get(key))
        if not any(each.serves(port.name, port.protocol) for each in behind)
        and key != routing_table.DNS_SERVICE  # The nodes serve it themselves.
    ]


def _caveat(edges: Iterable[Edge]) -> str:
    """Say which errors the rates cannot show."""
    sides = {edge.side for edge in edges if edge.unit == CONNECTIONS}
    return CARRIED if IN_KERNEL in sides else OPAQUE if sides else ""


def _service(facts: Facts, key: str, routes: Mapping[Source, list[str]]) -> Json:
    arriving = {source: _by_unit() for source in routes}
    leaving: defaultdict[str, _ByUnit] = defaultdict(_by_unit)
    whole = _by_unit()
    for edge, rate in facts.rates.get(key, {}).items():
        if edge.side == FROM:
            source = sources.of_rule(edge.other) or sources.of_caller(facts.pod_at(edge.other))
            arriving.setdefault(source, _by_unit())[edge.unit].add(rate)
            whole[edge.unit].add(rate)
        elif edge.side == TO:
            leaving[edge.other][edge.unit].add(rate)
    callers = [
        source._asdict()
        | {"detail": ", ".join(dict.fromkeys(routes.get(source, ()))), "rates": _rates_json(rates)}
        for source, rates in arriving.items()
    ]
    service, closed = facts.services.get(key), _closed_ports(facts, key)
    if is_refusing := bool(closed) and len(closed) == len(_proxied_ports(service)):
        earlier = {"detail": "called it earlier", "rates": [], "state": "gets refused"}
        callers += [e._asdict() | earlier for e in facts.callers.get(key, ()) if e not in arriving]
    endpoints = _endpoints(facts, key, leaving)
    namespace, _, name = key.partition("/")
    may_refuse = bool(closed) or key in facts.unserved
    return {
        "ns": namespace,
        "name": name,
        "detail": _ports(service) if service else "",
        "isMeasured": (bool(routes) or _is_proxied(service)) and not may_refuse,
        "isRefusing": is_refusing,
        "problem": _problem(service, endpoints, closed) or facts.unserved.get(key, ""),
        "caveat": REFUSED if may_refuse else _caveat(facts.rates.get(key, ())),
        "rates": _rates_json(whole),
        "sources": _top_rows(callers, SOURCES_MAX),
        "moreSources": max(0, len(callers) - SOURCES_MAX),
        "endpoints": _top_rows(endpoints, ENDPOINTS_MAX),
        "moreEndpoints": max(0, len(endpoints) - ENDPOINTS_MAX),
    }


def _endpoints(facts: Facts, key: str, leaving: Mapping[str, _ByUnit]) -> list[Json]:
    """Return each endpoint once, even if its ports or IP families are in several slices."""
    found: dict[str, Json] = {}
    for each in (one for slice_ in facts.slices_of(key) for one in slice_.get("endpoints") or ()):
        address, target = each["addresses"][0], each.get("targetRef") or {}
        is_pod = target.get("kind") == "Pod" and "name" in target
        conditions, nodes = each.get("conditions") or {}, facts.ejected.get((key, address))
        state = "" if conditions.get("ready") is not False else "not ready"
        state = "terminating" if conditions.get("terminating") else state
        shown = {
            "api": "v1" if is_pod else "",
            "kind": "Pod" if is_pod else "Address",
            "ns": target.get("namespace", ""),
            "name": target["name"] if is_pod else address,
            "detail": f"by {', '.join(nodes)}" if nodes else each.get("nodeName", ""),
            "state": "ejected" if nodes else state,
            "rates": _rates_json(leaving.get(address, {})),
        }
        if shown["name"] not in found or shown["rates"]:
            found[shown["name"]] = shown
    return list(found.values())


def _top_rows(rows: list[Json], most: int) -> list[Json]:
    """Return the failing and the busiest entries, in an order that does not depend on rates."""

    def rank(row: Json) -> tuple[bool, bool, float]:
        failing = any(each["failed"] for each in row["rates"])
        return not row.get("state"), not failing, -sum(each["total"] for each in row["rates"])

    return sorted(sorted(rows, key=rank)[:most], key=lambda row: (row["kind"], row["name"]))


def _by_unit() -> _ByUnit:
    return defaultdict(Rate)


def _rates_json(rates: Mapping[str, Rate]) -> list[Json]:
    return [
        {"unit": unit, "total": round(rates[unit].total, 2), "failed": round(rates[unit].failed, 2)}
        for unit in sorted(rates, key=lambda unit: unit != REQUESTS)
    ]


def _ports(service: Object) -> str:
    spec = service["spec"]
    ports = ", ".join(str(each["port"]) for each in spec.get("ports") or ())
    if spec.get("clusterIP") == "None":
        return f"headless, port {ports}" if ports else "headless"
    return str(spec.get("externalName") or f"{spec.get('clusterIP', '')}:{ports}".rstrip(":"))


def _is_proxied(service: Object | None) -> bool:
    """Return False for headless and ExternalName Services, whose clients bypass the proxy."""
    return service is None or service["spec"].get("clusterIP", "") not in ("", "None")


def _problem(service: Object | None, endpoints: Sequence[Json], closed: Sequence[int]) -> str:
    if service is None:
        return "This Service does not exist."
    needs_no_pods = service["spec"].get("type") == "ExternalName" or (
        meta.key(service) == routing_table.DNS_SERVICE
    )
    if needs_no_pods or entrances.is_entrance(meta.labels(service)):
        return ""
    if not endpoints and service["spec"].get("selector"):
        return "No pod with an address matches its selector."
    if all(each["state"] for each in endpoints):
        return "No endpoint can take traffic."
    return f"No endpoint serves port {', '.join(map(str, closed))}." if closed else ""


def _denied_key(event: Object) -> str:
    return meta.join_key(meta.namespace(event), event["involvedObject"].get("name", ""))


def _denial(event: Object) -> Json:
    call, _, reason = event["message"].removeprefix("Denied ").partition(": ")
    namespace, _, name = _denied_key(event).partition("/")
    return {"ns": namespace, "pod": name, "call": call, "reason": reason, "time": last_seen(event)}
