"""The commands of `podling project` for backups."""

import json
from collections.abc import Sequence
from pathlib import Path

import click

from podling.cli.shared import releases, tables
from podling.cli.shared.options import output_format
from podling.cli.shared.value_types import UserPath


@click.command()
@releases.cluster
@releases.project_name
@click.argument("file", type=UserPath(dir_okay=False, readable=False, path_type=Path))
@output_format
@releases.reported()
def backup(name: str, file: Path, output: str) -> None:
    """Save a project's volumes to a local file.

    The project keeps running. The file has no Secrets or code, and is not encrypted. It replaces
    only an earlier backup, and only if every volume was read.
    """
    from podling.aiokit.files import output_files
    from podling.deploy.backups import saving
    from podling.kube.objects.timestamps import format_time

    is_data = output_files.is_standard_output(file)
    header, size = releases.session(name).connected(lambda client: saving.save(client, name, file))
    text = f"saved {', '.join(header.volumes)} of {name} in {file} ({tables.size(size)})"
    if output == "json":
        about = {"project": name, "file": str(file), "time": format_time(header.time)}
        text = json.dumps(about | {"bytes": size, "volumes": [*header.volumes]}, indent=2)
    click.echo(text, err=is_data)


@click.command()
@releases.cluster
@releases.project_name
@click.argument("file", type=UserPath(exists=True, dir_okay=False, path_type=Path))
@click.option(
    "--volume",
    "chosen",
    multiple=True,
    metavar="[SAVED=]NAME",
    help="Restore only this volume, from the one that the backup calls SAVED (default: all, by "
    "their names). Repeatable.",
)
@releases.timeout
@output_format
@releases.reported()
def restore(name: str, file: Path, chosen: Sequence[str], timeout: float, output: str) -> None:
    """Replace a project's data with that in a backup.

    FILE is from `podling project backup`, and may be another project's. The services are stopped
    only when all of it is unpacked, and then started again. The former data is set aside for a
    week, and `podling volume undelete` brings it back.
    """
    from podling.deploy.backups.restoring import Restore
    from podling.deploy.backups.upload import Backup
    from podling.kube.objects.timestamps import format_time

    session = releases.session(name)
    with file.open("rb") as opened:
        saved = Backup.checked(file, opened)
        source, time = saved.header.project, format_time(saved.header.time)
        releases.say(f"restoring the data that {source} had at {time} into {name}")
        restored = session.connected(
            lambda client: Restore(client, name, timeout, releases.say).run(saved, chosen)
        )
    if output == "json":
        volumes = [each._asdict() for each in restored]
        about = {"project": name, "from_project": source, "time": time, "volumes": volumes}
        click.echo(json.dumps(about, indent=2))
        return
    for claim, _, former in restored:
        undo = session.command("volume", "undelete", f"{name}/{claim}", "--volume", former)
        click.echo(f"restored {claim}" + f"; to undo that within a week: {undo}" * bool(former))


COMMANDS: tuple[click.Command, ...] = (backup, restore)
