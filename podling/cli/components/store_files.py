"""The commands `podling store inspect`, `snapshot` and `recover`, with etcd's flag names.

They work on a member's files, by means of `podling.controlplane.store.offline`.
"""

import json
import shutil
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import click

from podling.aiokit.files import output_files
from podling.cli.shared import tables
from podling.cli.shared.value_types import Timeout, UserPath
from podling.cluster.config import etcd_urls
from podling.cluster.errors import LauncherError
from podling.controlplane.store.offline import (
    force_new_cluster,
    inspection,
    inspection_text,
    restore,
    saved_snapshot,
)
from podling.controlplane.store.offline.entry_text import describe_configuration
from podling.controlplane.store.offline.errors import OfflineError
from podling.controlplane.store.offline.inspection_text import Wanted
from podling.controlplane.store.offline.restore import RestoreRequest
from podling.controlplane.store.offline.saved_snapshot import SnapshotStatus
from podling.controlplane.wal.disk import OsDisk
from podling.controlplane.wal.errors import DataDirectoryError
from podling.operate.backups import snapshot_download
from podling.operate.backups.snapshot_download import Endpoint

DIRECTORY = UserPath(file_okay=False, path_type=Path)
FILE = UserPath(dir_okay=False, path_type=Path)
EXISTING_FILE = UserPath(exists=True, dir_okay=False, path_type=Path)


@contextmanager
def _told() -> Iterator[None]:
    """Turn expected errors into one-line messages of the command."""
    try:
        yield
    except (OfflineError, DataDirectoryError, LauncherError) as error:
        raise click.ClickException(str(error)) from None


def _entry_range(_: click.Context, __: click.Parameter, value: str | None) -> Wanted:
    """Parse FROM:TO, where either may be omitted, or a single index."""
    if value is None:
        return None
    first, colon, last = value.partition(":")
    try:
        start = int(first or 0)
        return start, int(last or 1 << 64) if colon else start
    except ValueError:
        raise click.BadParameter(f"{value!r} must be an index, or two as in 100:200") from None


@click.command()
@click.argument("directory", type=DIRECTORY)
@click.option(
    "--entries",
    metavar="FROM:TO",
    callback=_entry_range,
    help="List the log entries from index FROM through index TO. Either may be omitted.",
)
@click.option(
    "-o",
    "--output",
    type=click.Choice(["text", "json"]),
    default="text",
    help="Output format (default: text).",
)
@click.pass_context
def inspect(context: click.Context, directory: Path, entries: Wanted, output: str) -> None:
    """Show the contents of a data directory, and any damage.

    This changes nothing and takes no lock, so the member may be running. The exit status is 1 if a
    member could not start from the directory.
    """
    with _told():
        found = inspection.inspect(OsDisk(), directory)
    if output == "json":
        click.echo(json.dumps(inspection_text.as_json(found, entries), indent=2))
    else:
        for line in inspection_text.lines(found, entries):
            click.echo(line)
    context.exit(0 if found.starts else 1)


@click.group()
def snapshot() -> None:
    """Save, check and restore snapshots of a store."""


@snapshot.command()
@click.argument("file", type=FILE)
@click.option(
    "--endpoints",
    default="127.0.0.1:2379",
    show_default=True,
    envvar="ETCDCTL_ENDPOINTS",
    help="Client URL of the one member to ask.",
)
@click.option(
    "--cacert",
    type=EXISTING_FILE,
    envvar="ETCDCTL_CACERT",
    help="CA bundle that verifies the member's certificate.",
)
@click.option(
    "--cert",
    type=EXISTING_FILE,
    envvar="ETCDCTL_CERT",
    help="Client certificate to present to the member.",
)
@click.option("--key", type=EXISTING_FILE, envvar="ETCDCTL_KEY", help="Private key of --cert.")
@click.option(
    "--user",
    default="",
    envvar="ETCDCTL_USER",
    metavar="NAME[:PASSWORD]",
    help="User to authenticate as, if the store has authentication enabled.",
)
@click.option(
    "--password",
    default="",
    envvar="ETCDCTL_PASSWORD",
    metavar="PASSWORD",
    help="Password of --user.",
)
@click.option(
    "--command-timeout",
    type=Timeout(),
    default="30s",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for each response of the member.",
)
def save(file: Path, endpoints: str, command_timeout: float, **access: Any) -> None:
    """Save a snapshot of a running member to FILE."""
    # The default place for temporary files may be too small for a snapshot.
    beside = file.resolve().parent if output_files.is_replaceable(file) else None
    with _told(), tempfile.TemporaryDirectory(prefix=".podling-", dir=beside) as scratch:
        endpoint = _endpoint(endpoints, **access)
        draft = Path(scratch, file.name)
        size = snapshot_download.save(OsDisk(), endpoint, draft, command_timeout)
        if beside:
            OsDisk().rename(draft, file.resolve())
        else:
            with draft.open("rb") as source, output_files.writing(file) as target:
                shutil.copyfileobj(source, target)
    message = f"Snapshot saved at {file} ({tables.size(size)})"
    click.echo(message, err=output_files.is_standard_output(file))


def _endpoint(
    endpoints: str,
    cacert: Path | None,
    cert: Path | None,
    key: Path | None,
    user: str,
    password: str,
) -> Endpoint:
    addresses = [each.strip() for each in endpoints.split(",") if each.strip()]
    if len(addresses) != 1:
        raise OfflineError(
            f"snapshot must be requested to one selected node, not multiple {addresses}"
        )
    (address,) = addresses
    secure = cacert is not None or address.startswith("https://")
    if "://" in address:
        (url,) = etcd_urls.parse("endpoints", address, sockets=True)
        address, secure = url.address, secure or url.secure
    if bool(cert) != bool(key):
        raise OfflineError("--cert and --key must be given together")
    name, colon, rest = user.partition(":")
    if name and not (colon or password):
        password = click.prompt("Password", hide_input=True, err=True)
    return Endpoint(address, secure, cacert, cert, key, name, rest if colon else password)


@snapshot.command()
@click.argument("file", type=EXISTING_FILE)
@click.option(
    "-w",
    "--write-out",
    type=click.Choice(["simple", "table", "json", "fields"]),
    default="simple",
    show_default=True,
    help="Output format, as in etcdctl.",
)
def status(file: Path, write_out: str) -> None:
    """Verify the snapshot FILE.

    This prints its hash, revision, number of keys and size.
    """
    with _told():
        found = saved_snapshot.status(OsDisk(), file)
    for line in _STATUS_FORMATS[write_out](found):
        click.echo(line)


@snapshot.command("restore")
@click.argument("file", type=EXISTING_FILE)
@click.option(
    "--data-dir", type=DIRECTORY, help="Data directory to create (default: NAME.podling)."
)
@click.option(
    "--name",
    default="default",
    show_default=True,
    metavar="NAME",
    help="Name of this member in --initial-cluster.",
)
@click.option(
    "--initial-cluster",
    default="default=http://localhost:2380",
    show_default=True,
    metavar="NAME=PEER-URL,...",
    help="All members of the new cluster.",
)
@click.option(
    "--initial-cluster-token",
    default="etcd-cluster",
    show_default=True,
    metavar="TOKEN",
    help="Token that distinguishes the new cluster from others with the same URLs.",
)
@click.option(
    "--initial-advertise-peer-urls",
    default="http://localhost:2380",
    show_default=True,
    metavar="URL,...",
    help="Peer URLs of this member. They must match its entry in --initial-cluster.",
)
@click.option(
    "--skip-hash-check", is_flag=True, help="Accept a snapshot that has no checksum at its end."
)
@click.option(
    "--bump-revision",
    default=0,
    metavar="N",
    help="Increase the revision by N, so that no client has seen a later one. Needs "
    "--mark-compacted (default: 0).",
)
@click.option(
    "--mark-compacted",
    is_flag=True,
    help="With --bump-revision, mark the new revision as compacted, so that watchers list again.",
)
def restore_command(
    file: Path,
    data_dir: Path | None,
    name: str,
    initial_cluster: str,
    initial_advertise_peer_urls: str,
    **options: Any,
) -> None:
    """Create a data directory for a new cluster from a snapshot.

    Run this for each member, with the same FILE and the same --initial-cluster.
    """
    with _told():
        cluster = etcd_urls.parse_cluster("initial-cluster", initial_cluster)
        peers = etcd_urls.parse("initial-advertise-peer-urls", initial_advertise_peer_urls)
        data_dir = data_dir or Path(f"{name}.podling")
        request = RestoreRequest(
            snapshot=file,
            data_dir=data_dir.resolve() if data_dir.is_symlink() else data_dir,
            name=name,
            cluster={member: [url.text for url in urls] for member, urls in cluster.items()},
            token=options["initial_cluster_token"],
            peer_urls=[url.text for url in peers],
            check_hash=not options["skip_hash_check"],
            bump_revision=options["bump_revision"],
            mark_compacted=options["mark_compacted"],
        )
        restored = restore.restore(OsDisk(), request)
    click.echo(
        f"restored {request.data_dir}: {restored.identity}, revision {restored.revision}, "
        f"{restored.keys} keys"
    )


@click.command()
@click.argument("directory", type=DIRECTORY, required=False)
@click.option(
    "--data-dir",
    type=DIRECTORY,
    help="Data directory, as an alternative to the argument DIRECTORY.",
)
@click.option(
    "--force-new-cluster",
    is_flag=True,
    help="Make the change. Without this flag, the command only prints what it would do.",
)
@click.pass_context
def recover(
    context: click.Context, directory: Path | None, data_dir: Path | None, force_new_cluster: bool
) -> None:
    """Turn a stopped member into a new cluster of one member.

    Use this when a majority of the members is lost permanently. Writes that are not in its log are
    lost, so choose the member whose last entry has the highest term, and among those the one with
    the longest log (see `podling store inspect --entries 1:`). Never start the other members again;
    add new ones with empty data directories.
    """
    path = data_dir or directory
    if path is None or (data_dir and directory and data_dir != directory):
        raise click.UsageError("name one data directory")
    with _told():
        decided = _plan(path)
        if not decided.is_done and force_new_cluster:
            _carry_out(decided)
    if decided.is_done:
        click.echo(f"{path} is already a cluster with only {decided.identity}: nothing to do")
    elif force_new_cluster:
        click.echo("done: start the member, then add new ones to it")
    else:
        click.echo("nothing was changed: stop the member, then add --force-new-cluster")
        context.exit(1)


def _plan(path: Path) -> force_new_cluster.Plan:
    decided = force_new_cluster.plan(OsDisk(), path)
    if not decided.is_done:
        kept = decided.last_index - decided.commit
        click.echo(f"{path}: {decided.identity}")
        click.echo(f"  members now:   {describe_configuration(decided.before)}")
        click.echo(f"  members then:  {describe_configuration(decided.after)}")
        click.echo(f"  entries:       {decided.last_index}, all are kept")
        click.echo(
            f"                 {kept} of them are not known to be committed; recovery commits them"
        )
    return decided


def _carry_out(decided: force_new_cluster.Plan) -> None:
    force_new_cluster.carry_out(OsDisk(), decided)


def _fields(found: SnapshotStatus) -> list[tuple[str, str]]:
    return [
        ("HASH", f"{found.hash:x}"),
        ("REVISION", str(found.revision)),
        ("TOTAL KEYS", str(found.total_key)),
        ("TOTAL SIZE", tables.size(found.total_size)),
    ]


def _simple(found: SnapshotStatus) -> Sequence[str]:
    return [", ".join(value for _, value in _fields(found))]


def _table(found: SnapshotStatus) -> Sequence[str]:
    widths = [max(len(name), len(value)) for name, value in _fields(found)]
    rule = "+" + "+".join("-" * (width + 2) for width in widths) + "+"
    pairs = list(zip(_fields(found), widths, strict=True))
    heads = "|" + "|".join(f" {name:^{width}} " for (name, _), width in pairs) + "|"
    values = "|" + "|".join(f" {value:>{width}} " for (_, value), width in pairs) + "|"
    return [rule, heads, rule, values, rule]


def _json(found: SnapshotStatus) -> Sequence[str]:
    values = {
        "hash": found.hash,
        "revision": found.revision,
        "totalKey": found.total_key,
        "totalSize": found.total_size,
    }
    return [json.dumps(values, separators=(",", ":"))]


def _field_lines(found: SnapshotStatus) -> Sequence[str]:
    return [
        f'"Hash" : {found.hash}',
        f'"Revision" : {found.revision}',
        f'"Keys" : {found.total_key}',
        f'"Size" : {found.total_size}',
    ]


_STATUS_FORMATS: dict[str, Callable[[SnapshotStatus], Sequence[str]]] = {
    "simple": _simple,
    "table": _table,
    "json": _json,
    "fields": _field_lines,
}
