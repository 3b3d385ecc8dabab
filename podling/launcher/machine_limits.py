"""Detects which isolation, resource limits and ports this machine allows the current user."""

import contextlib
import socket
from dataclasses import dataclass

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster, shim_of
from podling.node.runtime.shim import protocol

ASK_SECONDS = 1.0
LOW_PORT = 80
SHIFTED_PORTS = "outside of pods, Service ports below 1024 are 10000 higher (80 is 10080)"
LIMITED = {"cpu": "CPU", "memory": "memory", "pids": "process"}
"""The cgroup controllers that enforce limits, and what each of them limits."""


@dataclass(frozen=True, slots=True)
class Abilities:
    """The kernel features that the nodes of this machine can use."""

    namespaces: str
    """The way nodes create mount namespaces: `root`, `user` (in a user namespace) or `none`."""
    controllers: frozenset[str]
    """The cgroup controllers that the nodes may use."""
    low_ports: bool
    """Whether the nodes may listen on ports below 1024."""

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
            return Abilities(found["mount_namespace"], controllers, may_bind_low_ports())
    return None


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
    if abilities.unenforced:
        found.append(f"cgroups do not enforce the {abilities.unenforced} limits of pods")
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
