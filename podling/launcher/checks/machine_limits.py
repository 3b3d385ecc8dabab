"""The limits of this machine, each with its effect and a remedy, for `up`, `status` and `doctor`.

A shim tries the real calls when it starts, and reports the results. The same report decides which
features the runtime says that a pod lacks, and so which Events the pod gets.
"""

import contextlib
import os
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster, shim_of
from podling.cluster.user_ids import subordinate_ids
from podling.cluster.user_ids.id_ranges import IdsUnavailable
from podling.launcher import shim_greeting
from podling.launcher.checks.setup_commands import RESTART, System
from podling.node import isolation_levels
from podling.node.isolation_levels import EFFECTS, Feature
from podling.node.runtime.shim import protocol
from podling.node.runtime.shim.isolation import landlock
from podling.traffic.ports.low_ports import is_denied

LOW_PORT = 80
SHIFTED_PORTS = "outside of pods, Service ports below 1024 are 10000 higher (80 is 10080)"
SHARED_NETWORK = (
    "pods share the machine's loopback network, so they have no interface of their own, and "
    "outside of pods, a port that the machine also uses has another number (see `podling status`)"
)
OLD_SHIM = (
    "the nodes' shims are from an earlier release, so pods can still read your home; the restart "
    "that ends this empties what pods keep outside volumes, such as a database without one"
)
OPEN_MACHINE = (
    "the shims of this machine are from an earlier release, so packed code and stand-ins can read "
    "its files outside the homes, and the pods of projects' users can call its own servers unless "
    f"they have a network namespace. To end that, restart the pods of this machine, which "
    f"empties what they keep outside volumes: {RESTART}"
)
NO_IMAGES = "images cannot run, so a pod of a pulled or loaded image waits unless it is mapped"
CHANGED_USER = (
    "a process that changes its user without starting a new program escapes NetworkPolicies, and "
    "may lose its pod's ports and DNS"
)
NO_PROGRAMS = (
    "the cluster's directory is mounted noexec, so programs in volumes cannot run, nor all those "
    "of stand-ins and mapped images"
)
SWITCH_IDS = f"{RESTART} --user-ids subordinate"
LIMITED = {"cpu": "CPU", "memory": "memory", "pids": "process"}
"""The cgroup controllers that enforce limits, and what each of them limits."""
_SOCKET_CHECKS = {
    Feature.OWN_PORTS: "pod ports",
    Feature.CLUSTER_DNS: "DNS",
    Feature.NETWORK_POLICIES: "policies",
    Feature.OPEN_CONNECTIONS: "cuts",
}


@dataclass(frozen=True, slots=True)
class Abilities:
    """What the nodes of this machine can do."""

    tried: Mapping[str, str]
    """The report of a shim."""
    low_ports: bool
    """Whether the nodes may listen on ports below 1024."""
    ids_problem: str = ""
    """With the way `user`, why subordinate IDs cannot be used; empty if they could."""
    loopback: bool = False
    """Whether the cluster's pods have loopback addresses."""
    noexec: bool = False
    """Whether the file system of the cluster's directory forbids programs."""

    @property
    def namespaces(self) -> str:
        """The way nodes create mount namespaces: `root`, `subordinate`, `user` or `none`."""
        return self.tried["mount_namespace"]

    @property
    def level(self) -> str:
        """The isolation level of a pod without a RuntimeClass."""
        return isolation_levels.offered(self.tried, not self.loopback)[-1]

    @property
    def lacking(self) -> list[Feature]:
        return isolation_levels.lacking(self.level, self.tried, not self.loopback)

    @property
    def unenforced(self) -> str:
        """The limits that lack a controller, such as `CPU and memory`; empty if none does."""
        controllers = self.tried.get("cgroup_controllers", "").split()
        missing = [text for key, text in LIMITED.items() if key not in controllers]
        *others, last = missing or [""]
        return f"{', '.join(others)} and {last}" if others else last


class Limit(NamedTuple):
    """One thing that the machine cannot do."""

    check: str
    """The check of `podling doctor` that shows it."""
    effect: str
    remedy: str
    cause: str = ""
    """The error of the trial."""


def of_nodes(layout: Layout, cluster: Cluster) -> Abilities | None:
    """Return the abilities that a running shim detected at startup, or None if no shim responds."""
    for node in cluster.nodes:
        with contextlib.suppress(OSError, protocol.ProtocolError):
            tried = shim_greeting.capabilities(layout, shim_of(node.name))
            return of_report(tried, layout, private_network=cluster.has_private_network)
    return None


def of_report(
    tried: Mapping[str, str], layout: Layout | None = None, *, private_network: bool
) -> Abilities:
    problem = ids_problem() if tried["mount_namespace"] == "user" else ""
    low_ports = private_network or not is_denied(LOW_PORT)
    noexec = layout is not None and _is_noexec(layout.root)
    return Abilities(tried, low_ports, problem, not private_network, noexec)


def _is_noexec(directory: Path) -> bool:
    existing = next(path for path in (directory, *directory.parents) if path.exists())
    return sys.platform == "linux" and bool(os.statvfs(existing).f_flag & os.ST_NOEXEC)


def ids_problem() -> str:
    """Return why this user's clusters cannot have subordinate IDs, or "" if they can."""
    if os.geteuid() == 0:
        return "subordinate IDs are only for ordinary users"
    try:
        subordinate_ids.granted()
    except IdsUnavailable as error:
        return str(error)
    return ""


def find(abilities: Abilities, system: System) -> Iterator[Limit]:
    """Yield each thing that the machine cannot do."""
    tried = abilities.tried
    yield from _of_isolation(abilities, system)
    if abilities.namespaces == "user":
        cause = abilities.ids_problem
        remedy = f"{system.grant_ids(cause)}; {SWITCH_IDS}" if cause else SWITCH_IDS
        effect = "pods have one user ID, so images cannot switch users"
        yield Limit("user IDs", effect, remedy, cause)
    elif tried.get("uid") == "0" and (cause := tried.get("other_users_reason", "")):
        effect = "root may not switch users here, so a pod with runAsUser cannot start"
        yield Limit("user IDs", effect, system.add_capabilities("SETUID", "SETGID"), cause)
    if abilities.unenforced:
        effect = f"cgroups do not enforce the {abilities.unenforced} limits of pods"
        cause = tried.get("cgroup_reason", "")
        yield Limit("cgroups", effect, system.delegate_cgroups(cause), cause)
    if abilities.loopback:
        yield Limit("network", SHARED_NETWORK, system.private_network(abilities.namespaces))
    for feature, check in _SOCKET_CHECKS.items():
        if feature in abilities.lacking:
            cause = tried.get("socket_access_reason", "")
            yield Limit(check, EFFECTS[feature], system.allow_redirection(cause), cause)
    if tried.get("socket_access") == "lent" and tried.get("uid") == "0":
        yield Limit("policies", CHANGED_USER, system.add_capabilities("SYS_PTRACE"))
    if not abilities.low_ports:
        yield Limit("low ports", SHIFTED_PORTS, system.allow_low_ports())
    if abilities.noexec:
        yield Limit("programs", NO_PROGRAMS, "make a cluster with --dir on another file system")


def _of_isolation(abilities: Abilities, system: System) -> Iterator[Limit]:
    tried = abilities.tried
    if abilities.namespaces == "none":
        remedy = system.allow_namespaces()
        cause = tried.get("mount_namespace_reason", "")
        yield Limit("isolation", _exposure(tried), remedy)
        yield Limit("isolation", "pods get no ServiceAccount token, and not every volume", remedy)
        yield Limit("isolation", NO_IMAGES, remedy, cause)
        if Feature.USER_IDS in abilities.lacking:
            yield Limit("user IDs", "pods run as your user, whatever their runAsUser", remedy)
        else:
            yield Limit("user IDs", "a container with runAsUser cannot use volumes", remedy)
    elif protocol.GRANTS not in tried:
        yield Limit("isolation", OLD_SHIM, RESTART)


def _exposure(tried: Mapping[str, str]) -> str:
    """Return what pods without namespaces can do to the machine."""
    version = int(tried.get("landlock", 0))
    if not version:
        return "pods are not isolated, and can read the cluster's keys and change your files"
    shared = tried.get("shared_place")
    left = {
        f"read the cluster's keys, which are in {shared}": shared,
        "list your files, and change their modes and dates": True,
        "empty your files": version < landlock.TRUNCATION,
        "signal your processes": version < landlock.SIGNALS,
        "get out through Unix sockets": version < landlock.SOCKETS,
    }
    can = "; ".join(filter(left.get, left))
    return f"pods are not isolated: Landlock guards your files, but they share /tmp, and can {can}"


def limits(abilities: Abilities | None) -> list[str]:
    """Return a sentence for each thing that the machine cannot do."""
    return [each.effect for each in find(abilities, System())] if abilities else []


def problems(abilities: Abilities | None) -> list[str]:
    """Return the limit that breaks ordinary manifests, so that the status is not good with it."""
    found = find(abilities, System.detect()) if abilities else ()
    check = _SOCKET_CHECKS[Feature.OWN_PORTS]
    return [f"pods have no ports of their own: {one.remedy}" for one in found if one.check == check]


def notes(abilities: Abilities | None) -> list[str]:
    """Return what pods can reach only because their shim is too old to limit them."""
    wanted = {protocol.MACHINE_ACCESS, protocol.ONLY_SHOWN}
    return [OPEN_MACHINE] if abilities and not wanted <= abilities.tried.keys() else []


def remind(abilities: Abilities | None) -> list[str]:
    """Return one line for a user who has seen the limits before; none if there are none."""
    checks = dict.fromkeys(each.check for each in find(abilities, System())) if abilities else {}
    return [f"limits of this machine: {', '.join(checks)}; see: podling doctor"] if checks else []


def describe(abilities: Abilities | None) -> list[str]:
    """Return the lines that state the limits of a new cluster; none if there are none."""
    by_remedy: dict[str, list[str]] = {}
    for each in find(abilities, System.detect()) if abilities else ():
        by_remedy.setdefault(each.remedy, []).append(f"  {each.effect}")
    lines = ["limits of this machine (`podling doctor` shows their causes):"] if by_remedy else []
    for remedy, effects in by_remedy.items():
        subject = f" for these {len(effects)}" if effects[1:] else ""
        lines += [*effects, f"    hint{subject}: {remedy}"]
    return lines
