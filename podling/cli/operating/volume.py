"""The commands of `podling volume`."""

import dataclasses
import json
import sys
from collections.abc import Iterable
from functools import partial
from pathlib import Path

import click

from podling.aiokit.timing.clock import system_wall_clock
from podling.cli.operating import deleted_volumes
from podling.cli.operating.backup import passphrase_to_restore
from podling.cli.shared.options import directory, output_format
from podling.cli.shared.progress import progress, say
from podling.cli.shared.tables import aligned, size
from podling.cli.shared.value_types import UserPath
from podling.cluster.clients.admin_client import Unreachable
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.private_files import LOCK_SECONDS, locked
from podling.cluster.state import cluster_file
from podling.cluster.user_ids import user_namespace
from podling.cluster.waiting import Deadline
from podling.diagnosis.local_volumes import Volume
from podling.diagnosis.volume_safety import seconds
from podling.kube.objects.errors import ApiError
from podling.kube.objects.volume_state import Request, State
from podling.operate.backups import replacement
from podling.operate.databases.alone import stop_waiting
from podling.operate.leases import alone
from podling.operate.volumes.commands import listing, moves, recoveries
from podling.operate.volumes.commands.records import Records, VolumeError

FILE = UserPath(exists=True, dir_okay=False, path_type=Path)


@click.group()
def volume() -> None:
    """Manage the data of Podling's own volumes."""


volume.add_command(deleted_volumes.undelete)
volume.add_command(deleted_volumes.discard)


@volume.command("list")
@directory
@output_format
@click.pass_obj
def list_volumes(layout: Layout, output: str) -> None:
    """List the volumes, with their machines, copies and backups.

    The last backup is the whole cluster's, from any machine. Further tables show the standbys of
    databases, their failovers, and the deleted volumes of projects that are still set aside.
    """
    records = Records(layout, say)
    rows = listing.rows(records, system_wall_clock())
    if output == "json":
        click.echo(json.dumps({"volumes": list(map(dataclasses.asdict, rows))}, indent=2))
        return
    is_several = records.cluster.machine is not None
    titles = "CLAIM", "MACHINE" if is_several else "NODE", "SIZE", "COPY", "COPY AGE", "LAST BACKUP"
    in_use = (each for each in rows if not each.set_aside_until)
    click.echo("\n".join(aligned([titles, *map(_cells, in_use)])))
    for table in _standby_table(rows), _takeover_table(rows):
        if table[1:]:
            click.echo("\n".join(["", *aligned(table)]))
    if deleted := [each for each in rows if each.set_aside_until]:
        heading = "DELETED CLAIM", titles[1], "SIZE", "VOLUME", "SET ASIDE UNTIL"
        click.echo("\n".join(["", *aligned([heading, *map(_cells_of_deleted, deleted)])]))
        say("`podling volume undelete` brings one back, and `podling volume discard` erases it")
    if rows and (why := records.why_none()) and not any(each.copy_machine for each in rows):
        say(f"there are no copies: {why}")
    if any(each.problem for each in rows):
        say("a volume or its copy needs attention; see: podling status")


def _cells(row: listing.Row) -> tuple[str, ...]:
    place = row.machine or row.node or "shared"
    if row.moving_to or row.state == State.UNFIT:
        place += f" (moving to {row.moving_to})" if row.moving_to else " (unusable)"
    age = "-" if row.copy_age_seconds is None else seconds(row.copy_age_seconds)
    return (
        row.claim or row.volume,
        place,
        "?" if row.size is None else size(row.size),
        _copy_cell(row),
        "complete" if row.is_copy_complete else age,
        row.last_backup or "-",
    )


def _copy_cell(row: listing.Row) -> str:
    if row.copy_machine:
        return row.copy_machine
    if row.standbys:
        return "standby"
    if row.gets_copies:
        return "none"
    return "off" if row.state else "-"


def _standby_table(rows: Iterable[listing.Row]) -> list[tuple[str, ...]]:
    table: list[tuple[str, ...]] = [("DATABASE", "PRIMARY", "STANDBY", "STATE", "LAG")]
    for row in rows:
        for each in row.standbys:
            lag = "-" if each.lag_bytes is None else size(each.lag_bytes)
            table.append((row.claim, row.machine, each.machine, each.stage, lag))
    return table


def _takeover_table(rows: Iterable[listing.Row]) -> list[tuple[str, ...]]:
    found = ((row.claim, *dataclasses.astuple(each)) for row in rows for each in row.takeovers)
    return [("DATABASE", "TAKEOVER", "CAUSE", "FROM", "TO"), *found]


def _cells_of_deleted(row: listing.Row) -> tuple[str, ...]:
    _, place, room, *_ = _cells(row)
    return row.deleted_claim, place, room, row.volume, row.set_aside_until or ""


@volume.command()
@directory
@click.argument("claim", metavar="NAMESPACE/CLAIM")
@click.argument("node")
@click.pass_obj
def move(layout: Layout, claim: str, node: str) -> None:
    """Move a local volume to another node, and lose nothing.

    Its pods are replaced, and the volumes that are used with it move too. Moving a database to
    the machine of its standby is a switchover.
    """
    records = Records(layout, say)
    if asked := moves.begin(records, claim, node):
        _follow(records, [asked], "moved {} to {}")
    else:
        click.echo(f"{claim} is on {node} already")


@volume.command()
@directory
@click.argument("claim", metavar="[NAMESPACE/CLAIM]", required=False)
@click.option("--all", "takes_all", is_flag=True, help="Recover every volume that needs it.")
@click.option("--yes", is_flag=True, help="Do not ask whether the volume's machine is off.")
@click.pass_obj
def recover(layout: Layout, claim: str | None, takes_all: bool, yes: bool) -> None:
    """Start a volume from its copy or standby; it may lose writes.

    Its machine must have been removed, or have lost the volume's data. If that machine comes back,
    its files are set aside. Volumes that are used with this one are recovered too.
    """
    if (claim is not None) == takes_all:
        raise click.UsageError("give either NAMESPACE/CLAIM or --all")
    records = Records(layout, say)
    plan = recoveries.plan(records, claim, system_wall_clock())
    if not plan.asked:
        click.echo("no volume needs to be recovered")
        return
    click.echo("\n".join(plan.describe(system_wall_clock())))
    if not yes:
        question = f"Start from the {plan.asked[0].spare}?"
        if plan.gone:  # Pods that still run there would take writes that nobody ever sees.
            question = f"{'Are' if plan.gone[1:] else 'Is'} {' and '.join(plan.gone)} turned off?"
        if not sys.stdin.isatty():
            raise VolumeError(f"{question} There is no terminal, so confirm that with --yes")
        click.confirm(question, abort=True, err=True)
    for each in plan.asked:
        records.ask(each, Request.RECOVER)
    _follow(records, plan.asked, "recovered {} on {}")


@volume.command("serve-alone")
@directory
@click.option("--yes", is_flag=True, help="Do not ask whether the other machines are off.")
@click.pass_obj
def serve_alone(layout: Layout, yes: bool) -> None:
    """Let the last surviving machine serve its volumes again.

    A machine that reaches no other one stops the pods of volumes that another machine may take
    over. This lets them run here. If another machine has taken over after all, what is written here
    from now on is set aside when the machines meet again.
    """
    cluster_file.load(layout.cluster_file)
    layout.check_owner()
    if not (folders := alone.expired(layout)):
        click.echo("no volume of this machine waits for the other machines")
        return
    if not yes:
        question = "Are all other machines turned off?"
        if not sys.stdin.isatty():
            raise VolumeError(f"{question} There is no terminal, so confirm that with --yes")
        click.confirm(question, abort=True, err=True)

    def prepare(folder: str) -> None:
        user_namespace.call(layout, partial(stop_waiting, layout, folder))

    for folder in alone.serve(layout, folders, prepare):
        click.echo(f"the volume {folder.rpartition('/')[2]} is served by this machine alone")


def _follow(records: Records, asked: Iterable[Volume], success: str) -> None:
    """Wait for the requests. `success` has places for a volume and its new node."""
    failures = []
    for request in asked:
        try:
            with progress(lambda: records.step):
                arrived = records.outcome(request)
        except VolumeError as error:
            failures.append(str(error))
        except KeyboardInterrupt:
            say("the cluster carries on with the request; see: podling volume list")
            raise
        else:
            click.echo("\n".join(success.format(each, each.owner) for each in arrived))
    if failures:
        raise VolumeError("; ".join(failures))


@volume.command()
@directory
@click.argument("claim", metavar="NAMESPACE/CLAIM")
@click.option(
    "--from", "path", type=FILE, required=True, help="The file that `podling backup` wrote."
)
@click.option(
    "--passphrase-file",
    type=FILE,
    help="File whose first line decrypts the backup (default: ask on a terminal).",
)
@click.pass_obj
def restore(layout: Layout, claim: str, path: Path, passphrase_file: Path | None) -> None:
    """Replace the data of a claim with that in a backup.

    Stop the claim's pods first, and run this on the volume's machine. The former data is kept in a
    directory that this command names, and its former copy is set aside.
    """
    if claim.count("/") != 1:
        raise click.UsageError(f"name the claim with its namespace, such as default/{claim}")
    cluster = cluster_file.load(layout.cluster_file)
    layout.check_owner()
    passphrase = passphrase_to_restore(path, passphrase_file)
    with (
        locked(layout.busy("backup"), Deadline(LOCK_SECONDS, say), "a backup or another restore"),
        progress(lambda: f"restoring {claim}"),
    ):
        try:
            former = replacement.replace(layout, cluster, claim, path, passphrase)
        except (Unreachable, ApiError) as error:
            raise LauncherError(f"cannot look up {claim}: {error}") from None
    click.echo(f"restored {claim}" + (f"; its former data is in {former}" if former else ""))
