"""`podling up` and `down`: the life of a cluster."""

import shlex
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from podling.admin.machines.administration import Administration
from podling.aiokit import ids
from podling.aiokit.clock import system_wall_clock
from podling.cli.authentication_options import read_user_options, user_options
from podling.cli.lazy_group import load_command
from podling.cli.options import directory, registries
from podling.cluster import cluster_file, membership, roster
from podling.cluster.cluster_file import HOLLOW_NODES_MAX, Cluster
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.layout import ETCD_FILES, Layout
from podling.cluster.timings import PROFILES
from podling.launcher import outdated
from podling.launcher.local_cluster import LocalCluster

FILE = click.Path(exists=True, dir_okay=False, path_type=Path)
ON_A_MACHINE = {"replicas": 1, "nodes": 1, "timings": "machines"}
"""The defaults with --advertise."""
UNENCRYPTED = (
    "warning: pod traffic between machines is not encrypted. On a network that you do not trust, "
    "advertise the address of a VPN, or make the cluster with --network loopback"
)


def say(text: str) -> None:
    click.echo(text, err=True)


def local_cluster(layout: Layout) -> LocalCluster:
    return LocalCluster(layout, ids.system_rng(), say)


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
    "--max-pods",
    default=110,
    show_default=True,
    type=click.IntRange(1, 1000),
    help="Pods of each node. Above 253 there are addresses for 32 nodes, above 509 for 16.",
)
@click.option(
    "--hollow-nodes",
    type=click.IntRange(0, HOLLOW_NODES_MAX),
    help="Simulated nodes beside the real ones: their pods become Ready, but nothing runs.",
)
@click.option(
    "--scheduler-config",
    type=click.Path(dir_okay=False),
    help="A KubeSchedulerConfiguration. The cluster keeps it; a new one restarts the replicas.",
)
@click.option(
    "--controllers",
    metavar="LIST",
    help="Which controllers run, such as '*,-deployment'; '' for none. The cluster keeps the list.",
)
@user_options
@click.option(
    "--timings",
    default="local",
    show_default=True,
    type=click.Choice(sorted(PROFILES)),
    help="Time constants: fast ones for one machine, for several, or those of upstream Kubernetes.",
)
@click.option(
    "--advertise",
    default="",
    metavar="ADDRESS",
    help="Begin a cluster that other machines join, with one replica and one node here.",
)
@click.option("--name", default="", help="Of this machine, with --advertise; else its hostname.")
@click.option(
    "--shared-volumes",
    type=click.Path(exists=True, file_okay=False, resolve_path=True),
    help="A folder that every machine mounts, for the StorageClass podling-shared.",
)
@registries
@click.option("--restore", type=FILE, help="Begin with the content of a `podling backup`.")
@click.option(
    "--new-keys", is_flag=True, help="With --restore: invalidate all earlier credentials."
)
@click.option("--etcd-servers", default="", help="URLs of an etcd to keep the objects in.")
@click.option("--etcd-cafile", type=FILE, help="The authority of that etcd.")
@click.option("--etcd-certfile", type=FILE, help="A client certificate for that etcd.")
@click.option("--etcd-keyfile", type=FILE, help="Its key.")
@click.option(
    "--network",
    default="auto",
    metavar="auto|loopback|CIDR",
    help="A private /16 gives pods network namespaces, as root; auto takes one where that works.",
)
@click.option(
    "--load-balancer-pool",
    default="",
    metavar="CIDR",
    help="Free addresses of the machine's network, for Services of type LoadBalancer.",
)
@click.option(
    "--timeout", default=120.0, show_default=True, help="Seconds for all of it, until all is Ready."
)
@click.pass_context
def up(
    context: click.Context, /, timeout: float, restore: Path | None, new_keys: bool, **options: Any
) -> None:
    """Make a cluster, or start what is missing of one; return when all is Ready.

    If an earlier version of Podling is running, it is restarted with the installed one.
    --replicas, --nodes and --timings are for a new cluster; one that is there keeps its own.
    It also keeps the users of --token-auth-file and --oidc-*; other ones restart its replicas.
    """
    layout: Layout = context.obj
    given = {name: value for name, value in options.items() if _is_given(context, name)}
    given = read_user_options(given)
    spec = ClusterSpec(**(ON_A_MACHINE | given if options["advertise"] else given))
    if restore is not None:
        command = load_command("podling.cli.backup:restore")
        context.invoke(command, path=restore, spec=spec, given=set(given), new_keys=new_keys)
    elif new_keys:
        raise click.UsageError("--new-keys needs --restore FILE")
    if layout.cluster_file.exists():
        _prepare_existing(context, layout)
    cluster = local_cluster(layout).up(spec, timeout)
    announce(layout, cluster)
    if spec.advertise and cluster.machine and len(roster.load(layout).machines) == 1:
        click.echo("on up to two more machines, within an hour:")
        click.echo(f"  {Administration(layout, system_wall_clock, say).join_command(uses=2)}")
        if cluster.has_private_network:
            say(UNENCRYPTED)


def _prepare_existing(context: click.Context, layout: Layout) -> None:
    """Warn before anything can fail, and upgrade a machine that runs an earlier version."""
    layout.check_owner()
    cluster = cluster_file.load(layout.cluster_file)
    _warn_ignored(context, cluster)
    old = outdated.find(layout, cluster)
    if old.newer:
        say(f"warning: the cluster runs Podling {old.newer}, which is later than this command")
    if old and cluster.machine is not None:
        say(f"this machine runs Podling {old.version}, and a later version is installed")
        try:
            context.invoke(load_command("podling.cli.maintenance:upgrade"))
        except click.ClickException as refusal:
            say(f"warning: it keeps that version for now: {refusal.message}")


def announce(layout: Layout, cluster: Cluster) -> None:
    click.echo(f"the cluster is up at {cluster.api_url}")
    path = shlex.quote(str(layout.kubeconfig))
    # That variable is a list, and cannot hold a path with a colon.
    click.echo(f"  kubectl --kubeconfig={path}" if ":" in path else f"  export KUBECONFIG={path}")
    click.echo("  podling kubectl get nodes")


def _is_given(context: click.Context, option: str) -> bool:
    return context.get_parameter_source(option) == ParameterSource.COMMANDLINE


def _warn_ignored(context: click.Context, cluster: Cluster) -> None:
    """Say which options have no effect on a cluster that has its shape already."""
    has = {
        "replicas": len(cluster.replicas),
        "nodes": len(cluster.nodes),
        "max_nodes": cluster.max_nodes,
        "max_pods": cluster.max_pods,
        "timings": cluster.timings,
        "network": cluster.network if cluster.has_private_network else "loopback",
        "load_balancer_pool": cluster.load_balancer_pool or "none",
        "advertise": cluster.machine.address if cluster.machine else "none",
        "name": cluster.machine.name if cluster.machine else "none",
        "shared_volumes": cluster.shared_volumes or "none",
        "etcd_servers": cluster.etcd_servers or "none",
    }
    for name, value in has.items():
        if _is_given(context, name) and context.params[name] not in (value, "auto"):
            click.echo(
                f"--{name.replace('_', '-')} is for a new cluster; this one keeps its own: {value}",
                err=True,
            )
            if name == "advertise" and cluster.machine is not None:
                say(membership.how_to_move(cluster.machine))
    for name, file in zip(("cafile", "certfile", "keyfile"), ETCD_FILES, strict=True):
        given, kept = context.params[f"etcd_{name}"], context.obj.pki / file
        if given and not (kept.exists() and kept.read_bytes() == given.read_bytes()):
            say(f"--etcd-{name} is for a new cluster; this one reads {kept} when it starts")


@click.command()
@directory
@click.option("--purge", is_flag=True, help="Also remove all its data, certificates and logs.")
@click.option("--keep-volumes", is_flag=True, help="With --purge: but for what is in volumes.")
@click.option(
    "--grace-period",
    type=click.IntRange(0),
    metavar="SECONDS",
    help="Time limit for each pod to stop; 0 kills at once (default: its own grace period).",
)
@click.pass_obj
def down(layout: Layout, purge: bool, keep_volumes: bool, grace_period: int | None) -> None:
    """Stop every process of the cluster. Its objects are kept for the next `up`.

    Pods are stopped first, as when they are deleted: with their preStop hooks and grace periods,
    and sidecars last. --purge does not wait for that, unless --keep-volumes or --grace-period is
    given.
    """
    if keep_volumes and not purge:
        say("warning: --keep-volumes has no effect without --purge, because all data is kept")
    launcher = local_cluster(layout)
    found = launcher.down(purge=purge, keep_volumes=keep_volumes, grace_period=grace_period)
    click.echo("the cluster is down" if found else f"there is no cluster in {layout.root}")
