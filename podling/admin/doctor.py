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

from podling.aiokit.tls import verifying_context
from podling.cluster.clients import kubectl_program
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
    trial = capabilities.probe()
    running = cluster and machine_limits.of_nodes(layout, cluster)
    abilities = running or Abilities(
        trial.mount_namespace, _controllers(), machine_limits.may_bind_low_ports()
    )
    yield isolation(abilities, trial.mount_namespace_reason)
    yield cgroups(abilities)
    yield low_ports(abilities)
    yield _network(cluster, rng)
    yield _disk(layout)
    yield asyncio.run(_registry(image, cluster.registries if cluster else RegistrySettings()))
    yield _kubectl()


def isolation(abilities: Abilities, reason: str) -> Finding:
    """Report the strongest available isolation level. `reason` explains why namespaces are
    unavailable.
    """
    if abilities.namespaces == "root":
        return Finding("isolation", True, "level container: pods get all kinds of namespaces")
    if abilities.namespaces == "user":
        text = "level sandboxed: pods get their own files and processes, in a user namespace"
        return Finding("isolation", True, text, f"for privileged pods and all user IDs, {AS_ROOT}")
    return Finding(
        "isolation",
        False,
        f"level process: pods are plain processes, and images are not used ({reason})",
        "allow user namespaces (sysctl user.max_user_namespaces, and on Ubuntu "
        f"kernel.apparmor_restrict_unprivileged_userns=0), or {AS_ROOT}; in a container, use "
        "--privileged",
    )


def cgroups(abilities: Abilities) -> Finding:
    """Report which pod resource limits cgroups enforce."""
    if not abilities.unenforced:
        return Finding("cgroups", True, "CPU, memory and process limits are enforced")
    return Finding(
        "cgroups",
        False,
        f"no cgroup controller enforces {abilities.unenforced} limits",
        f"{AS_ROOT} with a writable /sys/fs/cgroup, or log in through systemd with "
        "`Delegate=cpu memory pids` set for user@.service",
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


def _network(cluster: Cluster | None, rng: random.Random) -> Finding:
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
    return Finding(
        "network",
        False,
        "".join(reasons) or "pods get loopback addresses, not network namespaces",
        "create the cluster as root, with --network auto",
    )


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
