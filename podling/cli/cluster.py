"""`podling up` and `down`: the life of a cluster."""

import shlex
from typing import Any

import click
from click.core import ParameterSource

from podling.aiokit import ids
from podling.cli.options import directory
from podling.launcher.cluster_file import HOLLOW_NODES_MAX, Cluster
from podling.launcher.errors import LauncherError
from podling.launcher.layout import Layout
from podling.launcher.local_cluster import ClusterSpec, LocalCluster
from podling.launcher.timings import PROFILES


def local_cluster(layout: Layout) -> LocalCluster:
    return LocalCluster(layout, ids.system_rng(), lambda text: click.echo(text, err=True))


@click.command()
@directory
@click.option("--replicas", default=3, show_default=True, type=click.IntRange(1, 9))
@click.option("--nodes", default=3, show_default=True, type=click.IntRange(0, 64))
@click.option(
    "--max-nodes",
    default=0,
    type=click.IntRange(0, 64),
    help="Start more nodes, up to so many, while pods fit nowhere.",
)
@click.option(
    "--hollow-nodes",
    type=click.IntRange(0, HOLLOW_NODES_MAX),
    help="Simulated nodes beside the real ones: their pods become Ready, but nothing runs.",
)
@click.option(
    "--timings",
    default="local",
    show_default=True,
    type=click.Choice(sorted(PROFILES)),
    help="Time constants: fast ones for one machine, or those of upstream Kubernetes.",
)
@click.option(
    "--timeout", default=120.0, show_default=True, help="Seconds for all of it, until all is Ready."
)
@click.pass_context
def up(context: click.Context, /, timeout: float, **spec: Any) -> None:
    """Make a cluster, or start what is missing of one; return when all is Ready.

    --replicas, --nodes and --timings are for a new cluster; one that is there keeps its own.
    """
    layout: Layout = context.obj
    try:
        cluster = local_cluster(layout).up(ClusterSpec(**spec), timeout)
    except LauncherError as error:
        raise click.ClickException(str(error)) from None
    _tell_kept(context, cluster)
    click.echo(f"the cluster is up at {cluster.api_url}")
    click.echo(f"  export KUBECONFIG={shlex.quote(str(layout.kubeconfig))}")
    click.echo("  podling kubectl get nodes")


def _tell_kept(context: click.Context, cluster: Cluster) -> None:
    """Say which options were given in vain, to a cluster that has its shape already."""
    has = {
        "replicas": len(cluster.replicas),
        "nodes": len(cluster.nodes),
        "max_nodes": cluster.max_nodes,
        "timings": cluster.timings,
    }
    for name, value in has.items():
        if context.get_parameter_source(name) == ParameterSource.COMMANDLINE and (
            context.params[name] != value
        ):
            click.echo(
                f"--{name.replace('_', '-')} is for a new cluster; this one keeps its own: {value}",
                err=True,
            )


@click.command()
@directory
@click.option("--purge", is_flag=True, help="Also remove all its data, certificates and logs.")
@click.pass_obj
def down(layout: Layout, purge: bool) -> None:
    """Stop every process of the cluster. Its objects are kept for the next `up`."""
    try:
        local_cluster(layout).down(purge=purge)
    except LauncherError as error:
        raise click.ClickException(str(error)) from None
    click.echo("the cluster is down")
