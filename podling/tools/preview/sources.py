"""Reads the cluster that is to be copied. This is all that a preview does to that cluster."""

import asyncio
import contextlib
import ipaddress
import re
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import orjson

from podling.cluster.clients.admin_client import CONTROLS
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.kube import kinds, versions
from podling.kube.client import kubeconfig
from podling.kube.client.client import Client
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError
from podling.tools.preview import state

INHERITED = (
    "network",
    "service_subnet",
    "service_node_port_range",
    "kind_add_ons",
    "timings",
    "controllers",
    "scheduler_config",
    "enable_admission_plugins",
    "disable_admission_plugins",
    "admission_control_config_file",
    "load_balancer_pool",
    "kubernetes_version",
    "feature_gates",
)
"""The settings of a Podling cluster that decide what happens to objects."""


@dataclass(frozen=True, slots=True)
class Source:
    """What is known about the real cluster."""

    objects: state.State
    namespace: str
    """The namespace of the kubeconfig's context."""
    version: str
    clock_offset: float
    """The seconds by which its clock has been advanced."""
    settings: dict[str, Any] = field(default_factory=dict)
    """Fields of `Cluster`."""
    notes: tuple[str, ...] = ()
    """Sentences on what is not known."""


def of_layout(layout: Layout) -> Source:
    """Read a Podling cluster. Raises LauncherError."""
    if layout.kubeconfig.exists() and not layout.cluster_file.exists():  # It is a test's fork.
        return of_kubeconfig(layout.kubeconfig)
    cluster = cluster_file.load(layout.cluster_file)
    settings = {name: getattr(cluster, name) for name in INHERITED}
    note = "The node autoscaler did not run, and may add nodes, or remove some with their pods."
    notes = (note,) if cluster.max_nodes else ()
    return replace(_read(layout.kubeconfig), settings=settings, notes=notes)


def of_kubeconfig(path: Path) -> Source:
    """Read any cluster. Raises LauncherError."""
    source = _read(path)
    found = re.match(r"v1\.(\d+)(\.\d+)?", source.version)
    if not found or not versions.OLDEST <= int(found[1]) <= versions.NEWEST:
        raise LauncherError(
            f"the cluster has Kubernetes {source.version}, but Podling can imitate only "
            f"1.{versions.OLDEST} to 1.{versions.NEWEST}"
        )
    api = source.objects.get(state.key_of(kinds.SERVICE, "default", "kubernetes"))
    address = api["spec"]["clusterIP"] if api else "10.96.0.1"
    if ":" in address:
        raise LauncherError("the cluster's Services have IPv6 addresses, which Podling lacks")
    network = str(ipaddress.ip_network(f"{address}/16", strict=False))
    settings = {"network": network, "timings": "upstream", "kubernetes_version": found[0]}
    note = "The copy has the default admission plugins, feature gates and scheduler profile."
    others = "Only built-in controllers ran. Others, such as autoscalers, may end pods too."
    return replace(source, settings=settings, notes=(note, others))


def _read(path: Path) -> Source:
    async def read(config: kubeconfig.Kubeconfig) -> Source:
        transport = kubeconfig.transport(config)
        try:
            client, offset = Client(transport, user_agent="podling"), 0.0
            version = orjson.loads((await client.raw("GET", "/version")).body)["gitVersion"]
            if "podling" in version:
                with contextlib.suppress(ApiError):  # Not every cluster has a clock of its own.
                    clock = await client.raw("GET", f"{CONTROLS}clock")
                    offset = orjson.loads(clock.body)["offsetSeconds"]
            return Source(await state.read(client), config.namespace, version, offset)
        finally:
            await transport.close()

    try:
        return asyncio.run(read(kubeconfig.load(path)))
    except TransportError as error:
        raise LauncherError(f"the cluster of {path} is down, or out of reach: {error}") from None
    except (ApiError, ValueError, LookupError) as error:
        raise LauncherError(f"cannot read the cluster of {path}: {error}") from None
