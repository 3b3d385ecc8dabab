"""The command `podling backup`, and the restore step of `podling up --restore`."""

import contextlib
import os
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path

import click
from click.core import ParameterSource

from podling.admin.backups import archive, destinations, last_backups, passphrases, schedule
from podling.admin.backups.contents import Contents
from podling.admin.backups.restic import FILE as RESTIC_FILE
from podling.admin.backups.restic import Repository
from podling.admin.backups.schedule import Schedule
from podling.admin.images import expected_images
from podling.admin.images.catalogue import CatalogueError
from podling.admin.machines.administration import Administration
from podling.aiokit.files import durable_files, output_files
from podling.aiokit.timing.clock import system_wall_clock
from podling.cli.shared.launching import local_cluster
from podling.cli.shared.options import directory, duration
from podling.cli.shared.progress import progress, say
from podling.cli.shared.value_types import UserPath
from podling.cluster.clients.admin_client import AdminClient, Unreachable
from podling.cluster.cluster_spec import ClusterSpec
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.private_files import LOCK_SECONDS, locked, try_lock
from podling.cluster.state import cluster_file
from podling.cluster.waiting import Deadline
from podling.kube import kinds
from podling.kube.objects.errors import ApiError
from podling.launcher.checks import missing_volumes
from podling.node.images import packed_names
from podling.node.images.image_store import ImageStore


@click.command()
@directory
@click.argument("path", required=False, type=UserPath(path_type=Path))
@click.option(
    "--every",
    type=duration,
    help="Back up now, and then at this interval, such as 6h, into the directory PATH; 0 ends "
    "the schedule.",
)
@click.option(
    "--keep",
    type=click.IntRange(1),
    default=14,
    show_default=True,
    metavar="N",
    help="With --every, the number of scheduled backups to keep.",
)
@click.option(
    "--passphrase-file",
    type=UserPath(exists=True, dir_okay=False, path_type=Path),
    help="Encrypt the backup with the first line of this file, which scheduled backups read each "
    "time (default: not encrypted, although it contains the keys of all Secrets).",
)
@click.option(
    "--volumes/--no-volumes",
    default=True,
    show_default=True,
    help="Include the data in volumes, and the packed and loaded images that are in use.",
)
@click.option(
    "--restic",
    metavar="REPOSITORY",
    default="",
    help="Save the backup in this restic repository, whose password is in --passphrase-file or "
    "restic's variables (default: save it to PATH).",
)
@click.option("--scheduled", is_flag=True, hidden=True)
@click.pass_obj
def backup(
    layout: Layout,
    path: Path | None,
    every: float | None,
    keep: int,
    passphrase_file: Path | None,
    volumes: bool,
    restic: str,
    scheduled: bool,
) -> None:
    """Back up the cluster's objects, keys, volumes and images to the file or directory PATH.

    Pods are paused for up to a second, so that each pod's volumes are saved as of one moment. If
    a volume cannot be saved, the rest is, and the command fails. Without PATH, the backup goes to
    `backups` in the cluster's directory. Restore it with `podling up --restore FILE`.
    """
    context = click.get_current_context()
    cluster = cluster_file.load_or_copy(layout.cluster_file, lambda _: None)  # `save` warns.
    layout.check_owner()
    if restic and (path or not volumes):
        raise click.UsageError("--restic excludes PATH and --no-volumes")
    if restic and every and not passphrase_file:
        raise click.UsageError("a schedule with --restic needs --passphrase-file FILE")
    path, restic = (
        path or layout.backups,
        os.path.abspath(restic) if os.path.isdir(restic) else restic,
    )
    secret = str(passphrase_file.absolute()) if passphrase_file else ""
    if (restic or not every) and context.get_parameter_source(
        "keep"
    ) == ParameterSource.COMMANDLINE:
        say(f"warning: --keep has no effect {'with --restic' if restic else 'without --every'}")
    held = Contents()
    with locked(layout.busy("backup"), Deadline(LOCK_SECONDS, say), "another backup"):
        if scheduled:
            if planned := schedule.load(layout):
                held = _follow(layout, planned)
        elif every is None:
            options = archive.Options(_passphrase(secret), volumes)
            held = _save_once(layout, Repository(restic, secret) if restic else path, options)
        elif every:
            prefix = (
                f"{cluster.machine.name if cluster.machine else 'podling'}-{cluster.cluster_id:x}"
            )
            durable_files.make_folder(path, 0o700)
            planned = Schedule(every, keep, str(path.absolute()), prefix, 0, secret, volumes)
            held = _follow(layout, replace(planned, last_good=_last_good(layout), restic=restic))
        else:
            layout.backup_schedule.unlink(missing_ok=True)
            durable_files.sync_folder(layout.root)
            if cluster.machine and roster.load(layout).has_lost_backups:
                Administration(layout, system_wall_clock, say).forget_lost_backups()
            click.echo("no more backups are scheduled on this machine")
    if failures := held.failures():
        raise LauncherError(f"the backup has everything else, but {'; '.join(failures)}")


def _last_good(layout: Layout) -> dict[str, str]:
    with contextlib.suppress(OSError, TypeError, ValueError):
        if former := schedule.load(layout):
            return former.last_good
    return {}


def _follow(layout: Layout, planned: Schedule) -> Contents:
    """Make a scheduled backup, and delete old ones only after the new one is on disk."""
    now = system_wall_clock()
    options = archive.Options(_passphrase(planned.passphrase_file), bool(planned.volumes), planned)
    repository = Repository(planned.restic, planned.passphrase_file)
    held = _save(layout, repository if planned.restic else planned.next_file(now), options)
    planned = planned.after(now, held.volumes.values(), held.failed_volumes)
    planned.prune()
    schedule.save(layout, replace(planned, failures=held.failures()))
    return held


def _save_once(layout: Layout, path: Path | Repository, options: archive.Options) -> Contents:
    if path == layout.backups:
        durable_files.make_folder(layout.backups, 0o700)
    if isinstance(path, Path) and path.is_dir():
        return _save_under_new_name(layout, path, options)
    return _save(layout, path, options)


def _save_under_new_name(layout: Layout, folder: Path, options: archive.Options) -> Contents:
    """Name a backup after the first second that no other has taken, whichever cluster it is of."""
    time = system_wall_clock()
    while True:
        path = folder / schedule.file_name("podling", time, encrypted=bool(options.passphrase))
        claim = folder / f".{path.name}.busy"
        if lock := try_lock(claim):
            try:
                if not path.exists():
                    return _save(layout, path, options)
            finally:
                claim.unlink()
                lock.close()
        time += 1


def _passphrase(file: str) -> bytes:
    return passphrases.read_file(Path(file)) if file else b""


def _save(layout: Layout, path: Path | Repository, options: archive.Options) -> Contents:
    began = system_wall_clock()
    write = partial(archive.save, layout, say=say, options=options, progress=progress)
    if isinstance(path, Repository):
        held, name, is_data = write(path), f"{RESTIC_FILE} with restic", False
    else:
        written, held = destinations.save(path, write)
        name, is_data = str(written), output_files.is_standard_output(path)
    last_backups.note(layout, held.volumes, began)
    click.echo(f"saved {name}{', but not everything' * bool(held.failures())}", err=is_data)
    return held


def passphrase_to_restore(path: Path, passphrase_file: Path | None) -> bytes:
    """Read the passphrase of a backup from a file, or ask for it on a terminal."""
    if passphrase_file:
        return passphrases.read_file(passphrase_file, for_restore=True)
    if passphrases.is_encrypted(path) and sys.stdin.isatty():
        return str(click.prompt("Passphrase", hide_input=True, err=True)).encode()
    return b""


@click.command()
@click.pass_obj
def restore(
    layout: Layout,
    path: Path,
    spec: ClusterSpec,
    given: set[str],
    new_keys: bool,
    passphrase_file: Path | None,
    relocate: bool = False,
) -> None:
    """Restore a backup. This is a separate command so that `up` imports the store only for it."""
    passphrase = passphrase_to_restore(path, passphrase_file)
    say(f"restoring {path}")
    deadline = Deadline(archive.SNAPSHOT_SECONDS, say)
    with progress(lambda: "restoring the stores"), local_cluster(layout).one_at_a_time(deadline):
        former = archive.restore(
            layout,
            path,
            spec,
            given,
            new_keys=new_keys,
            passphrase=passphrase,
            say=say,
            relocate=relocate,
        )
    signed = "" if new_keys else "ServiceAccounts and their tokens, static tokens, replaced keys, "
    say(
        "access is as it was at the time of the backup, so revoke again what you have revoked "
        f"since: join and bootstrap tokens, {signed}roles and their bindings, passwords in "
        "Secrets, and what policies, OIDC settings or --allow-from allowed"
    )
    if former is not None:
        say(f"warning: the backup schedule was not restored; to resume it, run: {former.command()}")


@click.command()
@click.pass_obj
def name_missing_data(layout: Layout) -> None:
    """After a restore, name the images and volumes that it could not bring back."""
    cluster, store = cluster_file.load(layout.cluster_file), ImageStore(layout.image_store)
    wanted = set(cluster.real_images.split())
    try:
        wanted |= expected_images.find(AdminClient.of(layout))
    except (Unreachable, ApiError, CatalogueError) as error:
        say(f"warning: cannot check the packed and shared images ({error})")
    absent = sorted(name for name in wanted if store.find(name) is None)
    if packed := [name for name in absent if packed_names.is_reserved(name)]:
        say(
            "warning: the backup lacks packed projects, and these are missing: "
            f"{', '.join(packed)}. Their pods wait until you pack or deploy them again"
        )
    if images := [name for name in absent if name not in packed]:
        say(
            f"warning: the backup lacks images, and these are missing: {', '.join(images)}. "
            "Their pods wait until they are pulled, or until you run: "
            "podling image load FILE"
        )
    try:
        volumes = AdminClient.of(layout).request("GET", kinds.PERSISTENT_VOLUME.path())["items"]
    except (Unreachable, ApiError) as error:
        say(f"warning: cannot check the volumes ({error}); see: podling status")
        return
    missing = missing_volumes.problems(layout, cluster, volumes)
    stranded = missing_volumes.stranded(layout, cluster, volumes)
    for problem in (*missing, *stranded, *missing_volumes.elsewhere(layout, cluster, volumes)):
        say(f"warning: {problem}")
