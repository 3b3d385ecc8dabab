"""What `--replicas` and `--nodes` of `podling up` do to a cluster that exists."""

import dataclasses
import sys
from collections.abc import Mapping
from typing import Any

import click

from podling.aiokit.system import ids
from podling.cli.shared.launching import local_cluster
from podling.cli.shared.progress import say
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file, sizes
from podling.cluster.state.cluster_file import Cluster
from podling.cluster.state.sizes import Size


def agreed(layout: Layout, given: Mapping[str, Any], *, yes: bool) -> dict[str, int]:
    """Return the fields of `Size` that are to change. Ask first if the cluster would shrink."""
    cluster = cluster_file.load(layout.cluster_file)
    counts = {name: given[name] for name in sizes.SETTINGS if name in given}
    if given.get("node_names"):  # That option takes the place of --nodes.
        counts.pop("nodes", None)
    if sizes.why_fixed(cluster):
        return {}
    now = Size.of(cluster)
    heading_for = sizes.unfinished(layout) or now
    counts = {name: count for name, count in counts.items() if count != getattr(heading_for, name)}
    # What an unfinished change removes has been agreed to.
    least = {name: min(getattr(now, name), getattr(heading_for, name)) for name in counts}
    if yes or all(count >= least[name] for name, count in counts.items()):
        return counts
    wanted = dataclasses.replace(heading_for, **counts)
    nodes = sizes.leaving_nodes(cluster, wanted)
    leaving = ", ".join([*(each.name for each in cluster.replicas[wanted.replicas :]), *nodes])
    if not (sys.stdin and sys.stdin.isatty() and sys.stderr.isatty()):
        say(f"the cluster keeps its {heading_for}; to remove {leaving}, repeat this with --yes")
        return {}
    drained = " Their pods are evicted, and those without a controller are lost." if nodes else ""
    if click.confirm(f"The cluster has {now}. This removes {leaving}.{drained} Go on?", err=True):
        return counts
    say(f"the cluster keeps its {heading_for}")
    return {}


def up(layout: Layout, spec: ClusterSpec, counts: Mapping[str, int], timeout: float) -> Cluster:
    """Start the cluster, and then give it these counts or finish an earlier change.

    Raises LauncherError.
    """
    try:
        cluster = local_cluster(layout).up(spec, timeout)
    except LauncherError as error:
        if not counts:
            raise
        raise LauncherError(
            f"{error}\nthe size was not changed, because that needs every replica and node to be "
            "Ready; when they are, give --replicas and --nodes again"
        ) from error
    if not counts and not layout.resize.exists():
        return cluster
    from podling.operate.resizing.resizer import Resizer

    return Resizer(local_cluster(layout), timeout, ids.random_u64, say).run(counts)
