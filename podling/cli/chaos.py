"""The command `podling chaos`, which injects faults."""

from collections.abc import Callable

import click

from podling.aiokit import ids
from podling.cli.cluster import local_cluster
from podling.cli.options import completing, directory, duration
from podling.cluster import cluster_file
from podling.cluster.layout import Layout
from podling.launcher.chaos import links
from podling.launcher.chaos.links import Fault
from podling.launcher.chaos.processes import Chaos


@click.group()
def chaos() -> None:
    """Inject faults into the cluster.

    kill, pause, resume and restart take a TARGET: `leader`, `follower`, a replica such as
    replica-2, a node such as node-1 (including its pods), or pod/NAME. cut, delay and heal act on
    the links between machines.
    """


def _targets(layout: Layout) -> list[str]:
    processes = cluster_file.load(layout.cluster_file).process_names
    return ["leader", "follower", *dict.fromkeys(map(cluster_file.member_of, processes))]


def _command(verb: str, done: str, help_text: str) -> None:
    @chaos.command(verb, help=help_text)
    @directory
    @click.option(
        "-n",
        "--namespace",
        default="default",
        show_default=True,
        metavar="NAME",
        help="Namespace of the pod, if TARGET is pod/NAME.",
    )
    @click.argument("target", shell_complete=completing(_targets))
    @click.pass_obj
    def act(layout: Layout, target: str, namespace: str) -> None:
        breaker = Chaos(local_cluster(layout), ids.system_rng())
        action: Callable[[str, str], str] = getattr(breaker, verb)
        hit = action(target, namespace)
        click.echo(f"{done} {hit}" if hit else f"nothing to {verb}: {target} is not paused")


_command(
    "kill",
    "killed",
    "Kill TARGET with SIGKILL. A replica or node stays down until `podling up`, unless the cluster "
    "is supervised. A pod's containers are restarted according to its restartPolicy.",
)
_command(
    "pause",
    "paused",
    "Freeze TARGET with SIGSTOP. Its sockets stay open, but it responds to nothing.",
)
_command("resume", "resumed", "Resume a paused TARGET; `leader` is the one that was paused.")
_command("restart", "restarted", "Kill TARGET and start it again.")


@chaos.command()
@directory
@click.argument("machines", nargs=-1, required=True)
@click.option("--one-way", is_flag=True, help="Drop only the packets that this machine sends.")
@click.pass_obj
def cut(layout: Layout, machines: tuple[str, ...], one_way: bool) -> None:
    """Drop all packets between this machine and MACHINES, until `heal`. Needs root."""
    links.inject(local_cluster(layout), machines, Fault(loss=1.0, one_way=one_way))
    click.echo(f"cut the link to {', '.join(machines)}")


@chaos.command()
@directory
@click.argument("machines", nargs=-1, required=True)
@click.option(
    "--by",
    type=duration,
    default="100ms",
    show_default=True,
    help="Delay to add in each direction.",
)
@click.option(
    "--loss",
    type=click.FloatRange(0, 100),
    default=0,
    metavar="PERCENT",
    help="Percentage of packets to drop in each direction; --by delays the rest (default: 0).",
)
@click.pass_obj
def delay(layout: Layout, machines: tuple[str, ...], by: float, loss: float) -> None:
    """Delay or drop packets between this machine and MACHINES, until `heal`. Needs root."""
    links.inject(local_cluster(layout), machines, Fault(by, loss / 100))
    click.echo(f"slowed the link to {', '.join(machines)}")


@chaos.command()
@directory
@click.pass_obj
def heal(layout: Layout) -> None:
    """Remove the faults that `cut` and `delay` injected on this machine."""
    healed = links.heal(local_cluster(layout))
    click.echo(f"healed the link to {', '.join(healed)}" if healed else "no link was broken here")
