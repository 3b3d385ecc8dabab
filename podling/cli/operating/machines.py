"""The commands `podling join`, `token` and `machine`, for clusters of several machines."""

from ipaddress import IPv4Address

import click

from podling.aiokit.timing.clock import system_wall_clock
from podling.cli.shared.launching import announce, local_cluster
from podling.cli.shared.options import directory, duration
from podling.cli.shared.progress import progress, say
from podling.cli.shared.tables import aligned
from podling.cli.shared.value_types import Timeout
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.layout import Layout
from podling.cluster.machines import membership, roster
from podling.cluster.waiting import Deadline
from podling.kube.objects import timestamps
from podling.operate.machines import joining, kubelets
from podling.operate.machines.administration import REQUEST_SECONDS, Administration
from podling.operate.machines.tokens import Token
from podling.operate.volumes.commands.leaving import Leaving
from podling.operate.volumes.commands.records import Records


@click.command()
@directory
@click.argument("address")
@click.option(
    "--token",
    required=True,
    envvar="PODLING_TOKEN",
    metavar="TOKEN",
    help="Join token from `podling token create`. Also set by $PODLING_TOKEN.",
)
@click.option(
    "--role",
    type=click.Choice(roster.ROLES),
    default="both",
    show_default=True,
    help="Whether this machine runs a control-plane replica, a node, or both.",
)
@click.option(
    "--name",
    default=membership.default_name,
    metavar="NAME",
    help="Name of this machine in the cluster (default: its hostname).",
)
@click.option(
    "--advertise",
    default="",
    metavar="ADDRESS",
    help="IP address at which other machines reach this one (default: the address from which "
    "it reaches the cluster).",
)
@click.option(
    "--timeout",
    type=Timeout(),
    default="5m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for this machine to become Ready.",
)
@click.pass_obj
def join(layout: Layout, /, address: str, token: str, timeout: float, **machine: str) -> None:
    """Add this machine to the cluster that has a replica at ADDRESS."""
    launcher, deadline = local_cluster(layout), Deadline(timeout, say)
    spec = joining.JoinSpec(address, Token.parse(token), **machine)
    with (
        progress(lambda: f"step 1 of 2: registering at {address}"),
        launcher.one_at_a_time(deadline),
    ):
        joining.join(layout, spec, system_wall_clock, deadline, say)
    with progress(lambda: "step 2 of 2: starting this machine and catching up with the cluster"):
        cluster = launcher.up(ClusterSpec(), deadline.remaining)
    announce(layout, cluster)
    if len(roster.load(layout).replicas) == 2:
        say("with two replicas the loss of either stops the API: join a third")


@click.group()
def token() -> None:
    """Manage the tokens with which machines join."""


@token.command()
@directory
@click.option(
    "--ttl", type=duration, default="1h", show_default=True, help="How long the token is valid."
)
@click.option(
    "--uses",
    type=click.IntRange(1),
    default=1,
    metavar="N",
    help="Number of machines that can join with the token (default: 1).",
)
@click.option(
    "--nodes-only",
    is_flag=True,
    help="Admit only nodes. A machine with a replica would receive the cluster's private keys.",
)
@click.pass_obj
def create(layout: Layout, ttl: float, uses: int, nodes_only: bool) -> None:
    """Print a `podling join` command with a new token."""
    administration = Administration(layout, system_wall_clock, say)
    click.echo(administration.join_command(uses, ttl, nodes_only=nodes_only))


@token.command("list")
@directory
@click.pass_obj
def list_tokens(layout: Layout) -> None:
    """List the tokens. Their secrets are not stored, so they cannot be shown."""
    rows = [("ID", "EXPIRES", "ADMITS", "USES LEFT", "USED BY")]
    for grant in Administration(layout, system_wall_clock, say).tokens():
        expired = grant.expiration <= system_wall_clock()
        expires = "expired" if expired else timestamps.format_time(grant.expiration)
        admits = "nodes" if grant.nodes_only else "replicas,nodes"
        names = ",".join(use.partition("/")[0] for use in grant.used_by) or "-"
        rows.append((grant.id, expires, admits, str(grant.uses - len(grant.used_by)), names))
    click.echo("\n".join(aligned(rows)))


@token.command()
@directory
@click.argument("token_id", metavar="ID")
@click.pass_obj
def revoke(layout: Layout, token_id: str) -> None:
    """Revoke a token. Machines that already joined with it stay in the cluster."""
    token_id = token_id.partition(".")[0]
    Administration(layout, system_wall_clock, say).revoke(token_id)
    click.echo(f"revoked {token_id}")


@click.group()
def machine() -> None:
    """Manage the machines of a cluster. `podling status` lists them."""


@machine.command("add-kubelet")
@directory
@click.argument("name")
@click.argument("address", type=IPv4Address)
@click.option(
    "--server",
    default="",
    metavar="URL",
    help="URL at which the kubelet calls the API, such as a load balancer's whose name is in "
    "--tls-san (default: the replica on this machine).",
)
@click.option(
    "--ttl", type=duration, default="1h", show_default=True, help="How long the token is valid."
)
@click.pass_obj
def add_kubelet(layout: Layout, name: str, address: IPv4Address, server: str, ttl: float) -> None:
    """Print a script with which Kubernetes' own kubelet joins.

    This creates the Node NAME and a bootstrap token. Run the script as root on the machine at
    ADDRESS, which needs containerd, the CNI plugins, kubelet and kube-proxy, and a link that it
    shares with the other nodes. Repeating the command replaces the token, and deleting the Node
    revokes it.
    """
    spec = kubelets.KubeletSpec(name, address, server, system_wall_clock() + ttl)
    click.echo(kubelets.admit(layout, spec, Deadline(REQUEST_SECONDS, say)))
    say(f"warning: NetworkPolicies and the mesh will not be enforced on {name}")
    say(
        "logs, exec and top work once you approve the kubelet's serving certificate; after it has "
        "started, see: podling kubectl get csr"
    )


@machine.command()
@directory
@click.argument("name")
@click.option(
    "--leave-volumes",
    is_flag=True,
    help="Leave the local volumes on its disk, so that their pods wait (default: refuse if one "
    "cannot move).",
)
@click.pass_obj
def remove(layout: Layout, name: str, leave_volumes: bool) -> None:
    """Permanently remove a machine, with its replica and its Node.

    If the machine is up, its local volumes move first; drain its Node to stop its other pods
    gracefully. If it cannot be reached, make sure that it is off: like the out-of-service taint,
    this lets the pods of its StatefulSets be replaced.
    """
    administration = Administration(layout, system_wall_clock, say)
    removed, records = administration.removable(name), Records(layout, say)
    leaving = Leaving(records, removed)
    try:
        with progress(lambda: records.step), leaving.emptied(leaves_volumes=leave_volumes):
            records.step = f"removing {name}"
            say(f"removing {name} from the store, and its Node")
            administration.remove(name)
    except KeyboardInterrupt:
        say("a move that has begun continues; see: podling volume list")
        raise
    click.echo(f"removed {name}, and revoked its certificates")
    for line in leaving.aftermath() if removed.has_node else ():
        say(line)
    if removed.has_replica:
        say(
            "its disk has the keys of the cluster; to delete them, run `podling down --purge "
            "--keep-volumes` there. If the machine was stolen, replace the keys: run `podling "
            "down` on every machine and `podling backup FILE` on the one whose replica ran last, "
            "then begin again with `podling up --restore FILE --new-keys`"
        )
