"""Decides where a machine listens for the host ports of Services, and who must give way. Pure.

0.0.0.0 stands for each address of the machine, and is never bound itself. It would keep pods,
Services and cluster DNS from having the same port on the loopback network.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from podling.kube.objects import annotation_values, meta
from podling.kube.objects.annotation_values import HostPort
from podling.kube.objects.meta import Object
from podling.proxy.services import routing_table
from podling.proxy.services.routing_table import Frontend

ANY, LOCALHOST, IPV6_LOCALHOST = "0.0.0.0", "127.0.0.1", "::1"
ENFORCE_LABEL = "pod-security.kubernetes.io/enforce"


class Wish(NamedTuple):
    """One host port of a Service."""

    service: str
    port: HostPort
    target: Frontend | None
    """The port at the cluster IP; None if the Service has no such port."""


class Machine(NamedTuple):
    addresses: Collection[str]
    """Its IPv4 addresses, without those of the cluster."""
    reserved: Mapping[Frontend, str]
    """Who has each place that Podling needs otherwise, whether or not it listens there now."""
    for_pods: str = ""
    """The address at which pods call its localhost, if they share its network.

    A port on localhost is served there too, where a caller keeps its pod's address. Otherwise it
    would count as the machine, which NetworkPolicies always allow.
    """


class Plan(NamedTuple):
    places: dict[Wish, list[Frontend]]
    refusals: dict[Wish, str]


def read_wishes(service: Object) -> list[Wish]:
    if not (wanted := annotation_values.host_ports(service)):
        return []
    read = routing_table.read_service(service)
    targets = {
        (each.port, each.protocol): Frontend(read.cluster_ips[0], each.port, each.protocol)
        for each in read.ports
    }
    return [Wish(read.key, e, targets.get((e.service_port, e.protocol))) for e in wanted]


def plan(
    wishes: Iterable[Wish], machine: Machine, namespaces: Mapping[str, Mapping[str, str] | None]
) -> Plan:
    """`wishes` come oldest first. `namespaces` has the labels of each, if they are known."""
    made, holders = Plan({}, {}), dict(machine.reserved)
    for wish in wishes:
        places = _places(wish.port, machine)
        anywhere = Frontend(ANY, wish.port.port, wish.port.protocol)
        holder = next((holders[each] for each in (*places, anywhere) if each in holders), "")
        refusal = _objection(wish, namespaces[meta.split_key(wish.service)[0]])
        if not places:
            refusal = refusal or "the machine has no such address outside the cluster"
        if refusal or holder:
            made.refusals[wish] = refusal or f"{holder} has it"
        else:
            made.places[wish] = places
            holders |= dict.fromkeys(places, f"the Service {wish.service}")
    return made


def _places(port: HostPort, machine: Machine) -> list[Frontend]:
    if port.address == ANY:
        found = sorted(machine.addresses)
    else:
        is_own = port.address in machine.addresses or port.address.startswith("127.0.")
        found = [port.address] if is_own else []
    if LOCALHOST in found:
        found += filter(None, (IPV6_LOCALHOST, machine.for_pods))
    return [Frontend(address, port.port, port.protocol) for address in found]


def _objection(wish: Wish, labels: Mapping[str, str] | None) -> str:
    if labels is None:
        return "its namespace is not known yet"
    if (level := labels.get(ENFORCE_LABEL, "privileged")) != "privileged":
        return f'the Pod Security level "{level}" of its namespace forbids host ports'
    if wish.target is None:
        return f"the Service has no cluster IP with the port {wish.port.service_port}"
    return ""
