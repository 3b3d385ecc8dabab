"""Detects which isolation, resource limits and ports this machine allows the current user."""

import contextlib
import os
import socket
from dataclasses import dataclass

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster, shim_of
from podling.cluster.user_ids import subordinate_ids
from podling.cluster.user_ids.id_ranges import IdsUnavailable
from podling.node.runtime.shim import protocol

ASK_SECONDS = 1.0
LOW_PORT = 80
SHIFTED_PORTS = "outside of pods, Service ports below 1024 are 10000 higher (80 is 10080)"
SHARED_NETWORK = (
    "pods share the machine's loopback network, so they have no interface of their own, and their "
    "ports are taken for the machine's servers on 0.0.0.0 (a cluster that is created with "
    "--network private has network namespaces)"
)
NO_IMAGES = "images cannot run, so a pod of a pulled or loaded image waits unless it is mapped"
SWITCH_IDS = "podling down; podling up --user-ids subordinate"
LIMITED = {"cpu": "CPU", "memory": "memory", "pids": "process"}
"""The cgroup controllers that enforce limits, and what each of them limits."""


@dataclass(frozen=True, slots=True)
class Abilities:
    """The kernel features that the nodes of this machine can use."""

    namespaces: str
    """The way nodes create mount namespaces: `root`, `subordinate`, `user` or `none`."""
    controllers: frozenset[str]
    """The cgroup controllers that the nodes may use."""
    low_ports: bool
    """Whether the nodes may listen on ports below 1024."""
    ids_problem: str = ""
    """With the way `user`, why subordinate IDs cannot be used; empty if they could."""
    loopback: bool = False
    """Whether the cluster's pods have loopback addresses."""

    @property
    def unenforced(self) -> str:
        """The limits that lack a controller, such as `CPU and memory`; empty if none does."""
        missing = [text for key, text in LIMITED.items() if key not in self.controllers]
        *others, last = missing or [""]
        return f"{', '.join(others)} and {last}" if others else last


def of_nodes(layout: Layout, cluster: Cluster) -> Abilities | None:
    """Return the abilities that a running shim detected at startup, or None if no shim responds."""
    for node in cluster.nodes:
        with contextlib.suppress(OSError, protocol.ProtocolError):
            found = _hello(layout, shim_of(node.name))
            controllers = frozenset(found.get("cgroup_controllers", "").split())
            way = found["mount_namespace"]
            low_ports = may_bind_low_ports() or cluster.has_private_network
            problem = ids_problem() if way == "user" else ""
            return Abilities(way, controllers, low_ports, problem, not cluster.has_private_network)
    return None


def ids_problem() -> str:
    """Return why this user's clusters cannot have subordinate IDs, or "" if they can."""
    if os.geteuid() == 0:
        return "subordinate IDs are only for ordinary users"
    try:
        subordinate_ids.granted()
    except IdsUnavailable as error:
        return str(error)
    return ""


def may_bind_low_ports() -> bool:
    """Return whether this process may listen on ports below 1024."""
    with socket.socket() as trial:
        try:
            trial.bind(("127.0.0.1", LOW_PORT))
        except OSError as error:  # The kernel checks the permission before it looks for a conflict.
            return not isinstance(error, PermissionError)
    return True


def limits(abilities: Abilities | None) -> list[str]:
    """Return a sentence for each thing that the machine cannot do."""
    if abilities is None:
        return []
    found = []
    if abilities.namespaces == "none":
        found.append("pods are not isolated, and can read the cluster's keys")
        found.append(NO_IMAGES)
    if abilities.namespaces == "user":
        detail = abilities.ids_problem or f"to change that: {SWITCH_IDS}"
        found.append(f"pods have one user ID, so images cannot switch users ({detail})")
    if abilities.unenforced:
        found.append(f"cgroups do not enforce the {abilities.unenforced} limits of pods")
    if abilities.loopback:
        found.append(SHARED_NETWORK)
    if not abilities.low_ports:
        found.append(SHIFTED_PORTS)
    return found


def describe(abilities: Abilities | None) -> list[str]:
    """Return the lines in which `up` and `status` state the limits; none if there are none."""
    lines = [f"  {each}" for each in limits(abilities)]
    return lines and ["limits of this machine (`podling doctor` says how to lift them):", *lines]


def _hello(layout: Layout, shim: str) -> dict[str, str]:
    with layout.reach(shim) as path, socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(ASK_SECONDS)
        connection.connect(path)
        with connection.makefile("rb") as stream:
            header = stream.read(protocol.HEADER_SIZE)
            if len(header) < protocol.HEADER_SIZE:
                raise ConnectionResetError
            return dict(protocol.decode(stream.read(protocol.body_size(header)))["capabilities"])
