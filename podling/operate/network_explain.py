"""Judges a connection by the NetworkPolicies that the cluster has now, as its nodes do."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from podling.aiokit.sockets import addresses
from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.network.policy_topology import topology
from podling.cluster.state.cluster_file import Cluster
from podling.firewall import address_sets
from podling.firewall.packet_rules import PORT_MAX, Call
from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.mesh import names, pod_restrictions
from podling.proxy.pods import read_pod
from podling.proxy.policy import explanations, frontends
from podling.proxy.policy.compiler import World
from podling.proxy.policy.explanations import Verdict
from podling.proxy.policy.policies import read_policy
from podling.proxy.policy.topology import Topology
from podling.proxy.services import all_ports, routing_table

REQUEST_SECONDS = 30.0
KINDS = (kinds.NETWORK_POLICY, kinds.NAMESPACE, kinds.POD, kinds.SERVICE, kinds.ENDPOINT_SLICE)
SHORT_NAMES = {
    "Pod": "po", "Service": "svc", "Deployment": "deploy", "ReplicaSet": "rs", "StatefulSet": "sts",
    "DaemonSet": "ds", "ReplicationController": "rc", "Job": "job",
}  # fmt: skip
SPELLINGS = {
    word: kind
    for kind, short in SHORT_NAMES.items()
    for word in (short, kind.lower(), f"{kind.lower()}s")
}
"""The kinds that may precede a name, by the words that kubectl takes for them."""

Lister = Callable[[Kind], list[Object]]


@dataclass(frozen=True, slots=True)
class Explanation:
    world: World
    call: Call
    through: str
    """The Service or other frontend that the call goes to; empty if it is direct."""
    verdicts: list[Verdict]
    """One for a direct call, or else one for each endpoint."""

    @property
    def allowed(self) -> bool:
        return any(verdict.allowed for verdict in self.verdicts)

    def to_json(self) -> dict[str, Any]:
        endpoints = [
            {
                "destination": explanations.name(self.world, verdict.call.destination),
                "port": verdict.call.port,
                "allowed": verdict.allowed,
            }
            | {
                direction: {"allowed": allowed, "policies": policies, "rule": rule, "reason": text}
                for direction, _, allowed, policies, rule, text in verdict.findings
            }
            for verdict in self.verdicts
        ]
        return {"allowed": self.allowed, "through": self.through, "endpoints": endpoints}

    def lines(self) -> list[str]:
        lines = []
        for verdict in self.verdicts:
            way = (
                f" through {self.through}" if self.through and verdict.call.destination > 0 else ""
            )
            word = "allowed" if verdict.allowed else "denied"
            lines.append(f"{word}: {explanations.describe(self.world, verdict.call)}{way}")
            lines += [f"  {one.direction + ':':8} {one.text}" for one in verdict.findings]
        return lines or [f"refused: {self.through} has no ready endpoints for this port"]


def read_cluster(layout: Layout, cluster: Cluster) -> Snapshot:
    """Raises LauncherError if the API server does not answer."""
    try:
        with ApiProbe.of(layout).session(REQUEST_SECONDS) as session:
            at = cluster.api_address, cluster.api_port
            objects = {kind: session.get_json(*at, kind.path())["items"] for kind in KINDS}
    except ProbeError as error:
        raise LauncherError(f"cannot read the policies: {error}") from None
    return Snapshot(topology(cluster), objects.__getitem__)


class Snapshot:
    """The objects that policies depend on. A name that stands for nothing raises LauncherError."""

    def __init__(self, topology: Topology, listed: Lister) -> None:
        self._pods = {meta.key(pod): pod for pod in listed(kinds.POD)}
        self._services = {
            meta.key(one): frontends.read_service(one) for one in listed(kinds.SERVICE)
        }
        namespaces = {meta.name(one): one for one in listed(kinds.NAMESPACE)}
        marker = next((one for one in listed(kinds.SERVICE) if meta.key(one) == names.MARKER), {})
        meshed = listed(kinds.SERVICE) if names.restricts_callers(meta.labels(marker)) else ()
        self._world = World(
            topology,
            map(read_policy, listed(kinds.NETWORK_POLICY)),
            sorted(filter(None, map(read_pod, self._pods.values())), key=lambda pod: pod.rank),
            {name: meta.labels(one) for name, one in namespaces.items()},
            pod_restrictions.restrictions(
                map(pod_restrictions.read_service, meshed), namespaces.get
            ),
        )
        slices = routing_table.by_service(map(all_ports.read_slice, listed(kinds.ENDPOINT_SLICE)))
        services = self._services.values()
        self._frontends = list(frontends.frontends(topology, services, slices, addresses.is_local))

    def explain(self, source: str, destination: str, protocol: str, namespace: str) -> Explanation:
        """Judge a call from a pod or an address to `POD_OR_SERVICE_OR_ADDRESS:PORT`."""
        host, _, port = destination.rpartition(":")
        if not host or not port:
            raise LauncherError(f"{destination!r} has no port; write it like {destination}:80")
        caller = self._caller(self._resolved(source, namespace), namespace)
        target = self._resolved(host.strip("[]"), namespace)
        called, named_ports = self._called(target, namespace, protocol)
        number = int(port) if port.isdecimal() else named_ports.get(port)
        if number is None:
            raise LauncherError(f"{host} has no {protocol} port named {port!r}")
        if not 0 < number <= PORT_MAX:
            raise LauncherError(f"{port} is not a valid port")
        call = Call(caller, called, protocol, number)
        frontend = explanations.frontend_of(call, self._frontends)
        verdicts = explanations.verdicts(self._world, call, frontend)
        return Explanation(self._world, call, frontend.name if frontend else "", verdicts)

    def _resolved(self, text: str, namespace: str) -> str:
        """Turn `deploy/NAME` into one of its pods, and other spellings of a kind into the usual."""
        word, slash, name = text.partition("/")
        kind = SPELLINGS.get(word.lower().removesuffix(".apps").removesuffix(".batch"))
        if not slash or kind is None or text in self._pods:  # A namespace may be named `jobs`.
            return text
        if kind in ("Pod", "Service"):
            return text if text in self._services else f"{kind.lower()}/{name}"
        key = _key(name, namespace)
        running = sorted({pod.key for pod in self._world.pods.values()} & self._pods.keys())
        for pod in sorted(map(self._pods.__getitem__, running), key=meta.is_deleting):
            if (kind, key) in _workloads(pod):
                return f"pod/{meta.key(pod)}"
        if text in self._services:
            return text
        raise LauncherError(f"there is no {kind} {key} with a pod that runs on a real node")

    def _caller(self, text: str, namespace: str) -> int:
        found = self._find(text, namespace)
        if found is None:
            raise LauncherError(f"there is no pod {_key(text, namespace)}")
        pod = self._pods.get(_key(text, namespace)) or {"spec": {}}
        is_outside = found >= 0 and found not in self._world.topology.pod_addresses
        address = explanations.name(self._world, found)
        if pod["spec"].get("hostNetwork") or (is_outside and addresses.is_local(address)):
            nodes = self._world.topology.nodes
            machine = address_sets.parse(self._world.topology.machine_address)
            return found if found in nodes else machine
        return found

    def _called(self, text: str, namespace: str, protocol: str) -> tuple[int, dict[str, int]]:
        """Return the address that a name stands for, and the numbers of its named ports."""
        name = text.removeprefix("service/").removeprefix("svc/")
        if name == text and (found := self._find(text, namespace)) is not None:
            ports = self._world.pods[found].ports if found in self._world.pods else {}
            return found, {name: port for (name, kind), port in ports.items() if kind == protocol}
        key = _key(name, namespace)
        if key not in self._services:
            raise LauncherError(f"there is no {'pod or ' * (name == text)}Service {key}")
        service = self._services[key].proxied
        if not service.cluster_ips:
            raise LauncherError(f"the Service {key} has no cluster IP; name one of its pods")
        named = {port.name: port.port for port in service.ports if port.protocol == protocol}
        return address_sets.parse(service.cluster_ips[0]), named

    def _find(self, text: str, namespace: str) -> int | None:
        """Return the number of an address or a pod; None if there is no such pod."""
        with contextlib.suppress(ValueError):
            return address_sets.parse(text)
        key = _key(text, namespace)
        for number, pod in self._world.pods.items():
            if pod.key == key:
                return number
        if key not in self._pods:
            return None
        address = (self._pods[key].get("status") or {}).get("podIP")
        if not address or not self._pods[key]["spec"].get("hostNetwork"):
            raise LauncherError(
                f"the pod {key} is not running on a real node, so it has no address"
            )
        return address_sets.parse(address)


def _workloads(pod: Object) -> Iterator[tuple[str, str]]:
    """Yield the kinds and keys of a pod's owners, and of its Deployment."""
    for owner in pod["metadata"].get("ownerReferences") or ():
        key = meta.join_key(meta.namespace(pod), owner["name"])
        yield owner["kind"], key
        if owner["kind"] == "ReplicaSet" and (suffix := meta.labels(pod).get("pod-template-hash")):
            yield "Deployment", key.removesuffix(f"-{suffix}")


def _key(text: str, namespace: str) -> str:
    name = text.removeprefix("pod/")
    return name if "/" in name else meta.join_key(namespace, name)
