"""Topology aware routing, which gives each zone endpoints in proportion to its CPUs. Pure.

Source: the page "Topology Aware Routing"; k8s.io/endpointslice/topologycache has the texts.
"""

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence

from podling.controlplane.controllers.services.endpoints import TOPOLOGY_ZONE
from podling.kube.objects import conditions, meta, quantity
from podling.kube.objects.meta import Object

OVERLOAD = 1.2
"""The most traffic that an endpoint may be expected to get, relative to an even share."""
_MODES = ("service.kubernetes.io/topology-aware-hints", "service.kubernetes.io/topology-mode")
_CONTROL_PLANE = {"node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"}


def is_wanted(service: Object) -> bool:
    annotations = meta.annotations(service)
    return next((annotations[key] for key in _MODES if key in annotations), "") in ("Auto", "auto")


def node_weight(node: Object) -> tuple[str, int] | None:
    """Return the zone and the CPUs of a node, or None if no traffic is expected from it."""
    labels = meta.labels(node)
    if conditions.status_of(node, "Ready") != "True" or _CONTROL_PLANE & labels.keys():
        return None
    cpu = (node["status"].get("allocatable") or {}).get("cpu", 0)
    return labels.get(TOPOLOGY_ZONE, ""), quantity.parse(cpu).nanos


def zone_shares(weights: Iterable[tuple[str, int] | None]) -> dict[str, float]:
    """Return each zone's share of the traffic; none if a node lacks a zone or CPUs."""
    cpus: Counter[str] = Counter()
    for zone, cpu in filter(None, weights):
        if not zone or not cpu:
            return {}
        cpus[zone] += cpu
    return {zone: cpus[zone] / cpus.total() for zone in sorted(cpus)}


def assign(endpoints: Iterable[Object], shares: Mapping[str, float]) -> str:
    """Replace the hints of the endpoints, and return the reason if they can have none."""
    ready = [each for each in endpoints if each["conditions"]["ready"]]
    ready.sort(key=lambda each: each["addresses"])
    for each in ready:
        each.pop("hints", None)
    least = {zone: math.ceil(share * len(ready) / OVERLOAD) for zone, share in shares.items()}
    if refusal := _refusal(ready, least):
        return refusal
    zones = [each["zone"] for each in ready]
    spare = {z: zones.count(z) - max(share * len(ready), least[z]) for z, share in shares.items()}
    while True:
        poorest, *_, richest = sorted(spare, key=spare.__getitem__)
        gaps = spare[richest], -spare[poorest]
        if max(gaps) < 1 or min(gaps) < 0.5:
            break
        zones[zones.index(richest)] = poorest
        spare[richest] -= 1
        spare[poorest] += 1
    for each, zone in zip(ready, zones, strict=True):
        each["hints"] = {"forZones": [{"name": zone}]}
    return ""


def _refusal(ready: Sequence[Object], least: Mapping[str, int]) -> str:
    counts = f"({len(ready)} endpoints, {len(least)} zones)"
    if len(least) < 2:
        lacking = "allocatable CPU or zone not specified on one or more nodes"
        return f"Insufficient Node information: {lacking}"
    if len(ready) < len(least):
        return f"Insufficient number of endpoints {counts}"
    if len(ready) < sum(least.values()):
        return (
            "Unable to allocate minimum required endpoints to each zone without exceeding "
            f"overload threshold {counts}"
        )
    if not all("zone" in each for each in ready):
        return "One or more endpoints do not have a zone specified"
    return ""
