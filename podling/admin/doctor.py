"""The checks of `podling doctor`: what this machine allows, and how to get more."""

import asyncio
import contextlib
import os
import random
import shutil
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import aiohttp
from yarl import URL

from podling.admin import setup_commands
from podling.admin.setup_commands import System
from podling.aiokit.tls import verifying_context
from podling.cluster import real_nodes
from podling.cluster.clients import kubectl_program
from podling.cluster.config.settings import STAND_INS_FIRST
from podling.cluster.layout import Layout
from podling.cluster.network.cluster_network import AUTO, ClusterNetwork
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster
from podling.launcher import machine_limits
from podling.launcher.machine_limits import Abilities
from podling.node.images import references
from podling.node.images.logins import Credentials
from podling.node.images.registry_http import RegistryHttp
from podling.node.images.registry_settings import Endpoint, RegistrySettings
from podling.node.runtime.cgroups import delegation
from podling.node.runtime.shim.isolation import capabilities

REGISTRY_SECONDS = 5.0
DISK_FREE_MIN = 1024**3
AS_ROOT = "run the cluster as root"


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of one check."""

    check: str
    ok: bool
    summary: str
    remedy: str = ""


def examine(layout: Layout, image: str, rng: random.Random) -> Iterator[Finding]:
    """Run every check, including a request for `image` to its registry. Raises LauncherError.

    Call this before starting any thread, because some checks run in forked processes.
    """
    cluster = cluster_file.load(layout.cluster_file) if layout.cluster_file.exists() else None
    if not real_nodes.are_possible():
        remedy = f"for real pods, {real_nodes.REMEDY}"
        yield from (
            Finding("isolation", False, real_nodes.SIMULATED, remedy),
            _disk(layout),
            _kubectl(),
        )
        return
    trial = capabilities.probe()
    running = cluster and machine_limits.of_nodes(layout, cluster)
    way, system = trial.mount_namespace, System.detect()
    problem = machine_limits.ids_problem()
    if way == "user" and not problem and (cluster is None or layout.user_ids.exists()):
        way = "subordinate"
    private = cluster is not None and cluster.has_private_network
    abilities = running or Abilities(
        way, _controllers(), private or machine_limits.may_bind_low_ports(), problem
    )
    yield isolation(abilities, trial.mount_namespace_reason, system, private_network=private)
    yield cgroups(abilities, system)
    yield low_ports(abilities)
    yield _network(cluster, rng, system)
    yield _disk(layout)
    yield asyncio.run(_registry(image, cluster.registries if cluster else RegistrySettings()))
    yield _kubectl()
    yield user_ids(abilities, system, has_cluster=cluster is not None)
    if cluster and cluster.stand_ins == STAND_INS_FIRST and os.geteuid():
        yield Finding(
            "images",
            False,
            "programs of this machine stand in for official images, without a pull",
            "export the data of their databases, then: podling up --stand-ins fallback",
        )


def isolation(
    abilities: Abilities, reason: str, system: System, *, private_network: bool = False
) -> Finding:
    """Report the strongest available isolation level. `reason` explains why namespaces are
    unavailable.
    """
    way = abilities.namespaces
    if way == "none":
        cause = reason or "the cluster was started without namespaces"
        text = f"level process: pods are plain processes, and images are not used ({cause})"
        remedy = system.allow_namespaces() if reason else "podling down; podling up"
        return Finding("isolation", False, text, remedy)
    if way == "root" or (way == "subordinate" and private_network):
        text = "level container: pods get all kinds of namespaces"
    else:
        text = "level sandboxed: pods get their own files and processes, in a user namespace"
    remedy = "" if way == "root" else f"for privileged pods, {AS_ROOT}"
    return Finding("isolation", True, text, remedy)


def user_ids(abilities: Abilities, system: System, *, has_cluster: bool) -> Finding:
    """Report whether pods have the IDs that an image needs to switch users."""
    if abilities.namespaces in ("root", "subordinate"):
        return Finding("user IDs", True, "pods have all user IDs, so images can switch users")
    if abilities.namespaces == "none":
        remedy = "follow the hint for isolation, and run `podling doctor` again"
        return Finding("user IDs", False, "subordinate IDs need user namespaces", remedy)
    text, steps = "pods have one user ID, so images cannot switch users", []
    if abilities.ids_problem:
        text += f" ({abilities.ids_problem})"
        steps.append(system.grant_ids(abilities.ids_problem))
    if has_cluster:
        steps.append(machine_limits.SWITCH_IDS)
    return Finding("user IDs", False, text, "; ".join(steps))


def cgroups(abilities: Abilities, system: System) -> Finding:
    """Report which pod resource limits cgroups enforce."""
    if not abilities.unenforced:
        return Finding("cgroups", True, "CPU, memory and process limits are enforced")
    text = f"no cgroup controller enforces {abilities.unenforced} limits"
    remedy = (
        f"{AS_ROOT} with a writable /sys/fs/cgroup, or log in through systemd with "
        "`Delegate=cpu memory pids` set for user@.service"
    )
    return Finding(
        "cgroups", False, text, "; ".join(filter(None, (remedy, system.enable_systemd())))
    )


def low_ports(abilities: Abilities) -> Finding:
    """Report whether Services can listen on ports below 1024."""
    if abilities.low_ports:
        return Finding("low ports", True, "Services can listen on ports below 1024")
    return Finding(
        "low ports",
        False,
        machine_limits.SHIFTED_PORTS,
        f"sudo sysctl net.ipv4.ip_unprivileged_port_start=53, or {AS_ROOT}",
    )


def _controllers() -> frozenset[str]:
    """Return the usable cgroup controllers. This may move the process into a transient systemd
    scope.
    """
    try:
        return delegation.offered_controllers(f"podling-doctor-{os.getpid()}")
    except OSError:
        return frozenset()


def _network(cluster: Cluster | None, rng: random.Random, system: System) -> Finding:
    reasons: list[str] = []
    if cluster is not None:
        private = cluster.has_private_network
    else:
        with tempfile.TemporaryDirectory(prefix="podling-doctor-") as scratch:
            layout = Layout.at(Path(scratch))
            layout.create()
            with contextlib.closing(ClusterNetwork(layout, rng, reasons.append)) as network:
                private = bool(network.choose(AUTO))
            network.remove()
    if private:
        return Finding("network", True, "each pod gets a network namespace and a private address")
    text = "".join(reasons) or "pods get loopback addresses, not network namespaces"
    if os.geteuid() == 0:
        return Finding("network", False, text, "create the cluster as root, with --network auto")
    commands = "podling up --network 10.77.0.0/16"
    if not setup_commands.has_network_helper():
        commands = f"{system.install('passt', 'passt')} && {commands}"
    return Finding("network", False, text, f"for a new cluster with all user IDs: {commands}")


def _disk(layout: Layout) -> Finding:
    existing = next(path for path in (layout.root, *layout.root.parents) if path.exists())
    free = shutil.disk_usage(existing).free
    enough = free >= DISK_FREE_MIN
    remedy = "" if enough else "free some space, or choose another --dir"
    return Finding("disk", enough, f"{free / 1024**3:.1f} GiB are free for {layout.root}", remedy)


async def _registry(image: str, settings: RegistrySettings) -> Finding:
    """Check that the image's registry is reachable. Any HTTP response counts, as credentials vary
    by pod.
    """
    reference, failures = references.parse(image), []
    async with aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(ssl=verifying_context()),
        timeout=aiohttp.ClientTimeout(total=REGISTRY_SECONDS),
    ) as session:
        for endpoint in settings.endpoints(reference):
            http = RegistryHttp(session, endpoint, reference.repository, Credentials())
            try:
                path = URL(f"manifests/{reference.wanted}")
                (await http.request("HEAD", path, {}, retry=False)).release()
            except (aiohttp.ClientError, TimeoutError, ValueError) as error:
                failures.append(f"{_host(endpoint)} ({str(error) or 'timed out'})")
            else:
                return Finding("registry", True, f"{_host(endpoint)} responds")
    return Finding(
        "registry",
        False,
        f"cannot reach {', '.join(failures)}",
        "set HTTPS_PROXY or `podling up --registry-mirror`; offline, use `podling image load` or "
        "`podling image map`",
    )


def _host(endpoint: Endpoint) -> str:
    url = URL(endpoint.url)
    return f"{url.host}:{url.explicit_port}" if url.explicit_port else str(url.host)


def _kubectl() -> Finding:
    if program := kubectl_program.find():
        return Finding("kubectl", True, program)
    return Finding("kubectl", False, "not installed", kubectl_program.REMEDY)
