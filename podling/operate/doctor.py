"""The checks of `podling doctor`: what this machine allows, and how to get more."""

import asyncio
import contextlib
import os
import platform
import random
import shutil
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import aiohttp
from yarl import URL

from podling.aiokit.tls.third_parties import verifying_context
from podling.cluster import real_nodes
from podling.cluster.clients import kubectl_program
from podling.cluster.config.settings import STAND_INS_FIRST
from podling.cluster.layout import Layout
from podling.cluster.network import pod_paths
from podling.cluster.network.cluster_network import AUTO, ClusterNetwork
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import Cluster
from podling.kube.cel import availability
from podling.launcher import other_hosts
from podling.launcher.checks import machine_limits
from podling.launcher.checks.machine_limits import Abilities
from podling.launcher.checks.setup_commands import RESTART, System
from podling.node.images import references
from podling.node.images.logins import Credentials
from podling.node.images.registry_http import RegistryHttp
from podling.node.images.registry_settings import Endpoint, RegistrySettings
from podling.node.isolation_levels import CONTAINER, PROCESS, SANDBOXED
from podling.node.network.firewall_advice import INPUT, OUTPUT
from podling.node.runtime.cgroups import delegation
from podling.node.runtime.shim.isolation import capabilities

REGISTRY_SECONDS = 5.0
DISK_FREE_MIN = 1024**3
_LEVELS = {
    PROCESS: "pods are plain processes",
    SANDBOXED: "pods get their own files and processes, in a user namespace",
    CONTAINER: "pods get all kinds of namespaces",
}
_WORKING = {
    "cgroups": "CPU, memory and process limits are enforced",
    "low ports": "Services can listen on ports below 1024",
    "network": "each pod gets a network namespace and a private address",
    "user IDs": "pods have all user IDs",
    "pod ports": "each pod has its own ports",
    "DNS": "pods resolve the names of Services",
    "policies": "NetworkPolicies are applied",
    "cuts": "`podling chaos cut` also stops open connections",
}
"""What each check says if the machine has no such limit."""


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
    if elsewhere := other_hosts.find(layout):  # The other checks are then about this machine alone.
        remedy = "run podling there, or use another --dir for a cluster here"
        yield Finding("cluster", False, f"it runs {elsewhere.place}", remedy)
        cluster = None
    if not real_nodes.are_possible():
        remedy = f"for real pods, {real_nodes.REMEDY}"
        yield from (
            Finding("isolation", False, real_nodes.SIMULATED, remedy),
            _disk(layout),
            _kubectl(),
            _cel(),
        )
        return
    firewall: list[str] = []
    private = cluster.has_private_network if cluster else _gets_private_network(rng, firewall)
    now = machine_limits.of_report(_try_as_shim(layout, cluster), layout, private_network=private)
    running = machine_limits.of_nodes(layout, cluster) if cluster else None
    found = of_abilities(running or now, System.detect())
    if running and running.namespaces == "none" and now.namespaces != "none":
        found["isolation"] = replace(found["isolation"], remedy=RESTART)
    if firewall and now.namespaces == "root":
        found["network"] = replace(found["network"], summary="".join(firewall))
    if cluster:
        found |= {each.check: each for each in _of_paths(pod_paths.observe(layout, cluster), found)}
    yield from map(found.pop, ("isolation", "cgroups", "low ports", "network"))
    yield _disk(layout)
    yield asyncio.run(_registry(image, cluster.registries if cluster else RegistrySettings()))
    yield _kubectl()
    yield _cel()
    yield from found.values()
    if cluster and cluster.stand_ins == STAND_INS_FIRST and os.geteuid():
        yield Finding(
            "images",
            False,
            "programs of this machine stand in for official images, without a pull",
            "export the data of their databases, then: podling up --stand-ins fallback",
        )


def of_abilities(abilities: Abilities, system: System) -> dict[str, Finding]:
    """Return the finding of each check that is about what the nodes can do."""
    level = f"level {abilities.level}: {_LEVELS[abilities.level]}"
    is_best = abilities.namespaces == "root"
    hint = "" if is_best else f"for privileged pods, {system.gain_privileges()}"
    found = {"isolation": Finding("isolation", True, level, hint)}
    found |= {check: Finding(check, True, text) for check, text in _WORKING.items()}
    texts = {"isolation": [f"level {abilities.level}"]}
    for check, effect, remedy, cause in machine_limits.find(abilities, system):
        texts.setdefault(check, []).append(f"{effect} ({cause})" if cause else effect)
        found[check] = Finding(check, False, "; ".join(texts[check]), remedy)
    return found


def _of_paths(paths: pod_paths.PodPaths, found: dict[str, Finding]) -> Iterator[Finding]:
    """Yield the findings that the trial of the pods' paths changes."""
    if paths.blockage:
        yield Finding("network", False, paths.blockage.summary, paths.blockage.remedy)
        if {INPUT, OUTPUT}.intersection(paths.blockage.hooks):
            yield Finding("DNS", False, "pods cannot reach the name server", "see `network` above")
    elif paths.not_checked:
        yield from (Finding(check, False, paths.not_checked) for check in ("network", "DNS"))
    elif paths.is_down:
        note = "the firewall was not checked, because the cluster is down"
        yield replace(found["network"], summary=f"{found['network'].summary}; {note}")


def _try_as_shim(layout: Layout, cluster: Cluster | None) -> dict[str, str]:
    """Return what a new shim would report. This may move the process into a systemd scope."""
    tried = capabilities.probe().to_json()
    may_get_ids = cluster is None or layout.user_ids.exists()
    if tried["mount_namespace"] == "user" and may_get_ids and not machine_limits.ids_problem():
        tried["mount_namespace"] = "subordinate"
    return tried | delegation.offer(f"podling-doctor-{os.getpid()}")


def _gets_private_network(rng: random.Random, reasons: list[str]) -> bool:
    """Make the network of a new cluster, and add to `reasons` what keeps it from being private."""
    with tempfile.TemporaryDirectory(prefix="podling-doctor-") as scratch:
        layout = Layout.at(Path(scratch))
        layout.create()
        with contextlib.closing(ClusterNetwork(layout, rng, reasons.append)) as network:
            private = bool(network.choose(AUTO))
        network.remove()
    return private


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


def _cel() -> Finding:
    if availability.is_installed():
        return Finding("CEL", True, "policies and the validation rules of CRDs are evaluated")
    summary = f"it is missing for Python {platform.python_version()}, so {availability.EFFECT}"
    return Finding("CEL", False, summary, availability.REMEDY)


def _kubectl() -> Finding:
    if program := kubectl_program.find():
        return Finding("kubectl", True, program)
    return Finding("kubectl", False, "not installed", kubectl_program.REMEDY)
