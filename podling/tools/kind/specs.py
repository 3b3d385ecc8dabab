"""Fits a plan to this machine: its ports, its networks, and the files that the plan names."""

import socket
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from podling.aiokit.sockets import addresses
from podling.aiokit.system import ids
from podling.cluster import cluster_spec, reconfiguration
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.config import published_ports, settings, subnets
from podling.cluster.config.published_ports import LOCALHOST, Published
from podling.cluster.errors import LauncherError
from podling.cluster.network import recent_networks
from podling.node import rootless
from podling.node.network import preflight
from podling.tools.kind.plan import SUBNETS, Plan
from podling.traffic.ports.low_ports import listening_port

DOCKER_BRIDGE = "172.17.0.1"

Say = Callable[[str], None]


def of(plan: Plan, say: Say) -> ClusterSpec:
    """Return what to ask the launcher for. Raises LauncherError before anything is created."""
    values = dict(plan.settings)
    for row in settings.ALL.values():
        if row.read and (flags := values.keys() & {flag.name for flag in row.flags}):
            values[row.name] = row.read(**{flag: values.pop(flag) for flag in flags})
    pods, services = (values.pop(name, "") for name in SUBNETS)
    publish = ",".join(str(_usable(entry, say)) for entry in plan.ports)
    spec = ClusterSpec(**values, publish=publish, kind_add_ons=True)
    if pods or services:
        try:
            spec = _with_subnets(spec, pods, services)
        except (LauncherError, ValueError) as error:
            if spec.strict:
                raise LauncherError(f"cannot use podSubnet and serviceSubnet: {error}") from None
            say(
                "warning: podSubnet and serviceSubnet have no effect, so pods and Services get "
                f"other addresses: {error}"
            )
    if spec.strict:
        _check_private_ports(spec)
    reconfiguration.requested(spec, lambda _: None)
    if spec.audit_log_path:  # Docker creates the source of a mount.
        Path(spec.audit_log_path).parent.mkdir(parents=True, exist_ok=True)
    return spec


def _check_private_ports(spec: ClusterSpec) -> None:
    outside = [each for each in published_ports.parse(spec.publish) if each.address != LOCALHOST]
    if outside and not rootless.is_real_root():
        raise LauncherError(
            f"without root, a private network cannot listen at {outside[0].address}"
        )


def _with_subnets(spec: ClusterSpec, pods: str, services: str) -> ClusterSpec:
    """Add the subnets, and the private network that they need for the nodes."""
    _check_private_ports(spec)
    taken = [*subnets.given(pods, services), *preflight.networks_in_use()]
    for network in recent_networks.in_turn(preflight.CANDIDATES, ids.system_rng()):
        if not any(map(network.overlaps, taken)):
            spec = replace(spec, network=str(network), pod_subnet=pods, service_subnet=services)
            cluster_spec.check_network(spec)
            return spec
    raise LauncherError("the machine has routes to all of 10.0.0.0/8")


def _usable(entry: Published, say: Say) -> Published:
    """Return the entry with the port that it will have, once that is known to be free."""
    if entry.address == DOCKER_BRIDGE and not addresses.is_local(DOCKER_BRIDGE):
        say(f"warning: listening at {LOCALHOST}, since there is no Docker bridge {DOCKER_BRIDGE}")
        entry = entry._replace(address=LOCALHOST)
    try:
        published_ports.parse(str(entry._replace(port=entry.port or 1)))
        port = listening_port(entry.port)
        with socket.socket(type=addresses.SOCKET_TYPES[entry.protocol]) as trial:
            trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, entry.protocol == "TCP")
            trial.bind((entry.address, port))
            found = entry._replace(port=trial.getsockname()[1])
    except (OSError, ValueError) as error:
        raise LauncherError(f"cannot listen at {entry.address}:{entry.port}: {error}") from None
    if port != entry.port:
        say(f"warning: only root may listen on port {entry.port}, so {port} is used instead")
    say(f"publishing {found}")
    return found
