"""Decides what a `ClusterSpec` changes in an existing cluster, and what it cannot change."""

import dataclasses
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

from podling.aiokit.files import input_files
from podling.cluster.cluster_spec import ClusterSpec, etcd_files
from podling.cluster.config import admission_flags, published_ports, settings
from podling.cluster.config.setting_rows import Restart
from podling.cluster.config.strict_settings import PRESET
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.machines import membership
from podling.cluster.state import sizes
from podling.cluster.state.cluster_file import HOLLOW_NODES, Cluster
from podling.kube import versions


def requested(spec: ClusterSpec, say: Callable[[str], None]) -> dict[str, Any]:
    """Return the changeable settings that `spec` gives, as `cluster.yaml` stores them.

    This reads the files that they name. Raises LauncherError.
    """
    values = {}
    for row in settings.STORED:
        value = getattr(spec, row.name)
        if row.restarts and value is not None:
            values[row.name] = row.store(value, say) if row.store else value
    admission_flags.check_overlap(
        spec.enable_admission_plugins or "", spec.disable_admission_plugins or ""
    )
    return {name: value for name, value in values.items() if value is not None}


def plan(
    cluster: Cluster, values: Mapping[str, Any], *, is_new: bool = False
) -> tuple[Cluster, list[str]]:
    """Return the cluster with `values` applied, and the processes that must restart for that.

    A cluster that `is_new` has stored nothing yet. Raises LauncherError.
    """
    if values.get("strict"):
        values = {**PRESET, **values}
    elif "strict" in values and cluster.strict:
        values = {**{name: settings.ALL[name].default for name in PRESET}, **values}
    changed = {name: value for name, value in values.items() if value != getattr(cluster, name)}
    restarts = {settings.ALL[name].restarts for name in changed}
    if Restart.ALL in restarts:
        restarts |= set(Restart)
    if Restart.REPLICAS_AND_NODES in restarts:
        restarts |= {Restart.REPLICAS, Restart.NODES}
    processes = {
        Restart.HOLLOW_NODES: [HOLLOW_NODES],
        Restart.REPLICAS: [replica.name for replica in cluster.replicas],
        Restart.NODES: [node.name for node in cluster.nodes],
    }
    names = [name for kind, listed in processes.items() if kind in restarts for name in listed]
    planned = dataclasses.replace(cluster, **changed)
    check_version(planned, None if is_new else cluster)
    admission_flags.check_overlap(
        planned.enable_admission_plugins, planned.disable_admission_plugins
    )
    nodes = [node.name for node in planned.nodes]
    for entry in published_ports.parse(planned.publish):
        if not entry.fits(nodes):
            raise LauncherError(f"--publish {entry}: the nodes are: {', '.join(nodes) or 'none'}")
    return planned, names


def check_version(
    planned: Cluster | ClusterSpec, former: Cluster | None, holder: str = "cluster"
) -> None:
    """Raise LauncherError if the version is lower than that of the stored objects, or does not fit
    the feature gates.
    """
    version = planned.kubernetes_version or ""
    minor = versions.parse(version).minor
    if former is not None and not former.in_memory and minor < former.kubernetes.minor:
        raise LauncherError(
            f"the {holder} has Kubernetes 1.{former.kubernetes.minor}, which cannot be lowered to "
            f"1.{minor}: leave out --kubernetes-version, or make a new cluster with another --dir"
        )
    try:
        versions.parse(version, planned.feature_gates or "")
    except ValueError as error:
        is_stored = former is not None and former.feature_gates == planned.feature_gates
        advice = f"; replace the gates of the {holder} with --feature-gates" if is_stored else ""
        raise LauncherError(f"{error}{advice}") from None


def ignored(layout: Layout, cluster: Cluster, given: Mapping[str, Any]) -> Iterator[str]:
    """Yield a warning for each given setting that differs from what was fixed at creation."""
    files = etcd_files(layout)
    applied = "user_ids", *(() if sizes.why_fixed(cluster) else sizes.SETTINGS)  # Or refused.
    for name, value in given.items():
        row = settings.ALL[name]
        fixed = f"--{row.flags[0].key} is for a new cluster; this one"
        if name in files:
            kept = input_files.read(files[name]) if files[name].exists() else None
            if kept is None or kept != input_files.read(value):
                yield f"{fixed} reads {files[name]} when it starts"
        elif name in ("encrypt_secrets", "encryption_provider_config"):
            if not _is_in_effect(layout.encryption, value):
                yield f"{fixed} is changed with: podling encryption rotate"
        elif (name, value) == ("network", settings.PRIVATE_NETWORK) and cluster.has_private_network:
            continue
        elif row.restarts is None and name not in applied:
            current = row.current(cluster) if row.current else getattr(cluster, name)
            current = "" if current is None else current
            if value not in (current, settings.AUTO_NETWORK):
                yield f"{fixed} keeps its own: {'none' if current == '' else current}"
                if name in sizes.SETTINGS:
                    yield sizes.why_fixed(cluster)
                if name == "advertise" and cluster.machine is not None:
                    yield membership.how_to_move(cluster.machine)
                if name == "etcd_servers":
                    yield "to move it, restore a `podling backup` with --restore and --etcd-servers"


def _is_in_effect(keys: Path, wanted: bool | Path) -> bool:
    if isinstance(wanted, bool):
        return keys.exists() == wanted
    return keys.exists() and input_files.read(keys) == input_files.read(wanted)
