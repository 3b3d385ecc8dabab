"""The command `podling backup`, and the restore step of `podling up --restore`."""

import contextlib
import os
import sys
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path

import click
from click.core import ParameterSource

from podling.aiokit.files import durable_files, output_files
from podling.aiokit.system import os_errors
from podling.aiokit.timing.clock import system_wall_clock
from podling.cli.operating import alert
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
from podling.node.runtime.shim.isolation import backup_places
from podling.operate.backups import (
    archive,
    destinations,
    hold,
    mounts,
    passphrases,
    restic_variables,
    schedule,
)
from podling.operate.backups.contents import Contents
from podling.operate.backups.restic import INCOMPLETE_FILE, Repository
from podling.operate.backups.schedule import Schedule
from podling.operate.images import expected_images
from podling.operate.images.catalogue import CatalogueError
from podling.operate.machines.administration import Administration
from podling.operate.volumes import last_backups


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
    "restic's variables. A schedule keeps this shell's variables for the storage (default: "
    "save it to PATH).",
)
@click.option(
    "--allow-unmounted",
    is_flag=True,
    help="No longer expect the missing file system that earlier backups to this place went to "
    "(default: fail until it is mounted again).",
)
@click.option("--scheduled", is_flag=True, hidden=True)
@click.pass_obj
def backup(  # noqa: PLR0913 - one for each option
    layout: Layout,
    path: Path | None,
    every: float | None,
    keep: int,
    passphrase_file: Path | None,
    volumes: bool,
    restic: str,
    allow_unmounted: bool,
    scheduled: bool,
) -> None:
    """Back up the cluster's objects, keys, volumes and images to the file or directory PATH.

    Each pod's volumes are saved as of one moment. A pod that never stops writing is paused for up
    to a second for that. If a volume cannot be saved, the rest is, and the command fails. Without
    PATH, the backup goes to `backups` in the cluster's directory. Restore it with `podling up
    --restore FILE`.
    """
    cluster_file.load_or_copy(layout.cluster_file, lambda _: None)  # `save` warns.
    layout.check_owner()
    if restic and (path or not volumes):
        raise click.UsageError("--restic excludes PATH and --no-volumes")
    if restic and every and not passphrase_file:
        raise click.UsageError("a schedule with --restic needs --passphrase-file FILE")
    restic = os.path.abspath(restic) if os.path.isdir(restic) else restic
    path, secret = (
        path or layout.backups,
        str(passphrase_file.absolute() if passphrase_file else ""),
    )
    has_keep = (
        click.get_current_context().get_parameter_source("keep") == ParameterSource.COMMANDLINE
    )
    if has_keep and (restic or not every):
        say(f"warning: --keep has no effect {'with --restic' if restic else 'without --every'}")
    destination = Repository(layout, restic, secret) if restic else path
    held = Contents()
    with _one_at_a_time(layout):
        if allow_unmounted and (place := _place_of(destination)):
            mounts.forget_missing(layout, place)
        if scheduled:
            held = _save_scheduled(layout)
        elif every is None:
            held = _save_once(layout, destination, archive.Options(_passphrase(secret), volumes))
        elif every:
            wanted = Schedule(every, keep, str(path.absolute()), "", 0, secret, volumes)
            held = _begin_schedule(layout, replace(wanted, restic=restic))
        else:
            end_schedule(layout)
            click.echo("no more backups are scheduled on this machine")
    if failures := held.failures():
        raise LauncherError(f"the backup has everything else, but {'; '.join(failures)}")


def _one_at_a_time(layout: Layout) -> contextlib.AbstractContextManager[object]:
    return locked(layout.busy("backup"), Deadline(LOCK_SECONDS, say), "another backup")


def resume_schedule(layout: Layout, former: Schedule) -> None:
    """Go on with the schedule that a restore has put on hold. Raises LauncherError and OSError."""
    with _one_at_a_time(layout):
        for failure in _begin_schedule(layout, former).failures():
            say(f"warning: {failure}")


def end_schedule(layout: Layout) -> None:
    layout.backup_schedule.unlink(missing_ok=True)
    durable_files.sync_folder(layout.root)
    restic_variables.save(layout, {})
    hold.release_schedule(layout)
    cluster = cluster_file.load_or_copy(layout.cluster_file, lambda _: None)
    if cluster.machine and roster.load(layout).has_lost_backups:
        Administration(layout, system_wall_clock, say).forget_lost_backups()


def _begin_schedule(layout: Layout, wanted: Schedule) -> Contents:
    """Make a first backup. Only if that is saved does the schedule replace the former one."""
    cluster = cluster_file.load_or_copy(layout.cluster_file, lambda _: None)
    prefix = f"{cluster.machine.name if cluster.machine else 'podling'}-{cluster.cluster_id:x}"
    if not wanted.restic:
        mounts.check(layout, Path(wanted.folder))
        durable_files.make_folder(Path(wanted.folder), 0o700)
    variables = restic_variables.among(os.environ) if wanted.restic else {}
    held = _follow(layout, replace(wanted, prefix=prefix, last_good=_last_good(layout)), variables)
    restic_variables.save(layout, variables)
    hold.release_schedule(layout)
    return held


def _last_good(layout: Layout) -> dict[str, str]:
    with contextlib.suppress(OSError, TypeError, ValueError):
        if former := schedule.load(layout):
            return former.last_good
    return {}


def _save_scheduled(layout: Layout) -> Contents:
    try:
        planned = schedule.load(layout)
        return _follow(layout, planned, restic_variables.load(layout)) if planned else Contents()
    except (LauncherError, OSError) as error:
        schedule.note_error(layout, os_errors.describe(error))
        raise


def _follow(layout: Layout, planned: Schedule, variables: Mapping[str, str]) -> Contents:
    """Make a scheduled backup, and delete old ones only after the new one is on disk."""
    now = system_wall_clock()
    options = archive.Options(_passphrase(planned.passphrase_file), bool(planned.volumes), planned)
    if planned.restic:
        repository = Repository(layout, planned.restic, planned.passphrase_file, variables)
        held = _save(layout, repository, options)
    else:
        with _hidden_from_pods(Path(planned.folder)):
            held = _save(layout, planned.next_file(now), options)
    planned = planned.after(now, held.volumes.values(), held.failed_volumes)
    planned.prune()
    schedule.save(layout, replace(planned, failures=held.failures()))
    schedule.note_error(layout, "")
    return held


def _save_once(layout: Layout, path: Path | Repository, options: archive.Options) -> Contents:
    if path == layout.backups:
        durable_files.make_folder(layout.backups, 0o700)
    if isinstance(path, Path) and path.is_dir():
        with _hidden_from_pods(path):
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


@contextlib.contextmanager
def _hidden_from_pods(folder: Path) -> Iterator[None]:
    backup_places.remember_folder(folder)
    yield
    backup_places.remember_folder(folder)


def _passphrase(file: str) -> bytes:
    backup_places.remember(file)
    return passphrases.read_file(Path(file)) if file else b""


def _save(layout: Layout, path: Path | Repository, options: archive.Options) -> Contents:
    began = system_wall_clock()
    if place := _place_of(path):
        mounts.check(layout, place)
        mounts.note(layout, place)
    write = partial(archive.save, layout, say=say, options=options, progress=progress)
    if isinstance(path, Repository):
        backup_places.remember(*path.secret_places())
        file, held = _save_with_restic(path, write)
        name, is_data = f"{file} with restic", False
    else:
        written, held = destinations.save(path, write)
        name, is_data = str(written), output_files.is_standard_output(path)
        if not is_data:
            backup_places.remember(written)
    last_backups.note(layout, held.volumes, began)
    click.echo(f"saved {name}{', but not everything' * bool(held.failures())}", err=is_data)
    return held


def _place_of(destination: Path | Repository) -> Path | None:
    """Return the directory or file on this machine that gets a backup, unless it is a stream."""
    if isinstance(destination, Repository):
        return destination.folder
    is_stream = destination.exists() and not (destination.is_file() or destination.is_dir())
    return None if is_stream else destination


def _save_with_restic(
    repository: Repository, write: Callable[[Repository], Contents]
) -> tuple[str, Contents]:
    """Return the backup's name in its snapshot, which restic must know before the backup begins."""
    try:
        return repository.file, write(repository)
    except archive.Incomplete as first:
        say(f"the backup is incomplete, so it is made again as {INCOMPLETE_FILE}")
        second = write(replace(repository, file=INCOMPLETE_FILE))
        # Even if this one is whole, the usual restore does not find it.
        return INCOMPLETE_FILE, second if second.failures() else first.held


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
    backup_places.remember(path, passphrase_file or "")
    passphrase = passphrase_to_restore(path, passphrase_file)
    say(f"restoring {path}")
    deadline = Deadline(archive.SNAPSHOT_SECONDS, say)
    with progress(lambda: "restoring the stores"), local_cluster(layout).one_at_a_time(deadline):
        archive.restore(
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


@click.command()
@click.pass_obj
def name_missing_data(layout: Layout) -> None:
    """After a restore, name what it has put on hold, and what it could not bring back."""
    with contextlib.suppress(LauncherError):
        alert.release_absent_heartbeat(layout)
    if former := hold.load(layout).schedule:
        say(f"the backups were scheduled with: {former.command()}")
    if held := hold.problem(layout):
        say(f"warning: {held}")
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
