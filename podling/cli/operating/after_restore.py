"""The command `podling after-restore`."""

import click

from podling.aiokit.system import os_errors
from podling.cli.operating import alert, backup
from podling.cli.shared.options import directory
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.operate.backups import hold
from podling.operate.backups.hold import Hold

NOTHING = "nothing is on hold on this machine"


@click.group("after-restore")
def after_restore() -> None:
    """Resume or drop the backup schedule and the heartbeat.

    A restore may be a rehearsal, so it puts both on hold. Run this on the restored machine.
    """


@after_restore.command()
@directory
@click.pass_obj
def resume(layout: Layout) -> None:
    """Go on with both, because this cluster replaces the original.

    This makes the schedule's first backup. For restic, set the variables of its storage first.
    """
    held = _held(layout)
    if held.schedule:
        try:
            backup.resume_schedule(layout, held.schedule)
        except (LauncherError, OSError) as error:
            raise LauncherError(
                f"{os_errors.describe(error)}. Nothing was resumed: correct that and try again, "
                "or first set another schedule with `podling backup --every`"
            ) from None
    hold.save(layout, Hold())
    click.echo(f"resumed {held}" if held else NOTHING)


@after_restore.command()
@directory
@click.pass_obj
def drop(layout: Layout) -> None:
    """Remove both from this cluster, because it is only a copy. Other webhooks stay."""
    held = _held(layout)
    if held.has_heartbeat:
        alert.remove_heartbeats(layout)
    if held.schedule:
        backup.end_schedule(layout)
    hold.save(layout, Hold())
    click.echo(f"dropped {held}" if held else NOTHING)


def _held(layout: Layout) -> Hold:
    cluster_file.load(layout.cluster_file)
    layout.check_owner()
    return hold.load(layout)
