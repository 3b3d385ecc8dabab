"""The commands `podling image map`, `pack` and `watch`, which run your programs as images."""

import asyncio
import contextlib
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from podling.cli.shared.image_context import reported, say_where
from podling.cli.shared.options import directory
from podling.cli.shared.value_types import Duration, UserPath
from podling.cluster.layout import Layout
from podling.launcher.mapping import new_mapping
from podling.node.images.mapped_images import MappedImage
from podling.node.runtime import project_files

_OPTIONS = ("--user", "--path", "--project", "--venv", "--env")
_DIRECTORY = UserPath(exists=True, file_okay=False, path_type=Path)


class _MapCommand(click.Command):
    """Passes the options of a mapping on to COMMAND once that has begun, even without `--`."""

    with_values: tuple[str, ...] = _OPTIONS

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        at, words = 0, 0
        while at < len(args) and args[at] != "--":
            if words > 1 and args[at].partition("=")[0] in (*self.with_values, "--writable"):
                args = [*args[:at], "--", *args[at:]]
                break
            words += not args[at].startswith("-")
            at += 2 if args[at] in (*self.with_values, "--dir") else 1
        return super().parse_args(ctx, args)


_SETTINGS = (
    click.option(
        "--venv",
        type=_DIRECTORY,
        metavar="DIR",
        help="Virtual environment to put first on PATH "
        "(default with --project: its .venv, else the active one).",
    ),
    click.option(
        "--env",
        multiple=True,
        metavar="NAME=VALUE",
        help="Set a variable unless the container sets it, like ENV in a Dockerfile. Repeatable.",
    ),
    click.option(
        "--user",
        default="",
        metavar="UID[:GID]",
        help="Run containers as this user unless they name one, like USER in a Dockerfile "
        "(default: the user that runs the node).",
    ),
    click.option(
        "--path",
        "paths",
        multiple=True,
        metavar="PATH[=PROGRAM]",
        help="Run PROGRAM (default: COMMAND) where a manifest, probe or exec names PATH. "
        "Repeatable.",
    ),
)


def settings[F: Callable[..., Any]](command: F) -> F:
    """Add the options that `map` and `pack` have in common."""
    for option in reversed(_SETTINGS):
        command = option(command)
    return command


@click.command("map", cls=_MapCommand, context_settings={"ignore_unknown_options": True})
@directory
@click.argument("name")
@click.argument("command", nargs=-1, type=click.UNPROCESSED)
@click.option(
    "--project",
    type=_DIRECTORY,
    metavar="DIR",
    help="Working directory of the containers, which they see live and cannot change.",
)
@click.option(
    "--writable",
    is_flag=True,
    help="Let each container write in the project, and keep those files to itself. It still sees "
    "your edits, but gets no inotify events for them (default: read-only).",
)
@settings
@click.pass_obj
def map_image(  # noqa: PLR0913 - one for each option
    layout: Layout,
    name: str,
    command: tuple[str, ...],
    user: str = "",
    paths: tuple[str, ...] = (),
    project: Path | None = None,
    venv: Path | None = None,
    env: tuple[str, ...] = (),
    writable: bool = False,
) -> None:
    """Make image NAME run COMMAND, a program of this machine.

    With --project or --venv, COMMAND may be left out if the pods have a `command` or `args`.

    \b
    podling image map shop --project . -- uvicorn shop.main:app
    podling image map web:1 -- python3 -m http.server
    podling image map controller --user 65532 --path /manager -- bin/manager
    """
    if not (command or project or venv):
        raise click.UsageError("Missing argument 'COMMAND...'.")
    try:
        with reported():
            mapped = new_mapping.resolve(
                command,
                project=project,
                venv=venv,
                env=_variables(env),
                user=user,
                paths=_programs(paths),
                writable=writable,
            )
            warnings = new_mapping.store(layout, name, mapped)
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    click.echo(f"{name} runs: {describe(mapped)}")
    for warning in warnings:
        click.echo(f"warning: {warning}", err=True)
    say_where(layout)


class _PackCommand(_MapCommand):
    with_values = (*_OPTIONS, "--include")


@click.command(cls=_PackCommand, context_settings={"ignore_unknown_options": True})
@directory
@click.argument("name")
@click.argument("command", nargs=-1, type=click.UNPROCESSED)
@click.option(
    "--project",
    type=_DIRECTORY,
    default=".",
    metavar="DIR",
    help="Directory to pack, which containers have at /app (default: the current one).",
)
@click.option(
    "--include",
    multiple=True,
    type=UserPath(path_type=Path),
    metavar="PATH",
    help="Also pack this file or directory of the project, which git ignores. Repeatable.",
)
@click.option(
    "--writable", is_flag=True, help="Has no effect: a packed project is always writable."
)
@settings
@click.pass_obj
def pack(  # noqa: PLR0913 - one for each option
    layout: Layout,
    name: str,
    command: tuple[str, ...],
    project: Path,
    include: tuple[Path, ...],
    writable: bool,
    venv: Path | None,
    env: tuple[str, ...],
    user: str,
    paths: tuple[str, ...],
) -> None:
    """Store a project as it is now, and print its image name.

    The image has the files that git does not ignore, and the virtual environment or node_modules.
    Its name changes with its content, so `kubectl rollout undo` brings back the old code.

    \b
    podling image pack shop -- uvicorn shop.main:app
    podling image pack api --include bin/api -- bin/api
    """
    from podling.deploy.packing import packing  # The other subcommands do not need it.

    try:
        with reported():
            mapped = new_mapping.resolve(
                command,
                project=project,
                venv=venv,
                env=_variables(env),
                user=user,
                paths=_programs(paths),
                writable=writable,
            )
            packed = packing.pack(layout, name, mapped, include)
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    for note in packed.notes:
        click.echo(f"note: {note}", err=True)
    click.echo(packed.name)


@click.command()
@directory
@click.argument("names", nargs=-1)
@click.option(
    "--grace-period",
    type=Duration(),
    default=0.1,
    show_default=True,
    metavar="DURATION",
    help="Time that a project's old containers get to exit before they are killed.",
)
@click.pass_obj
def watch(layout: Layout, names: tuple[str, ...], grace_period: float) -> None:
    """Restart a project's pods on each edit, and follow their logs.

    NAMES are images that were mapped with --project (default: all of them). Files that git ignores
    cause no restart. Press Ctrl-C to stop watching; the pods keep running.
    """
    # The other subcommands need neither an API client nor a file watcher.
    from podling.deploy.packing import watching

    with reported(), contextlib.suppress(KeyboardInterrupt, asyncio.CancelledError):
        asyncio.run(watching.run(layout, names, grace_period, click.echo))


def _programs(paths: tuple[str, ...]) -> dict[str, list[str] | None]:
    return {
        path: [program] if equals else None
        for path, equals, program in (each.partition("=") for each in paths)
    }


def _variables(assignments: tuple[str, ...]) -> dict[str, str]:
    for each in assignments:
        if "=" not in each:
            raise ValueError(f'--env takes NAME=VALUE, not "{each}"')
    return dict(each.split("=", 1) for each in assignments)


def describe(mapped: MappedImage) -> str:
    settings = {
        "writable project" if mapped.writable else "project": mapped.project,
        "venv": mapped.venv,
        "env": ", ".join(mapped.env),
        "user": mapped.user,
    }
    notes = [f"{name} {value}" for name, value in settings.items() if value]
    notes += [f"{path} was moved or deleted" for path in project_files.missing(mapped)]
    notes += [f"{path} is {shlex.join(command)}" for path, command in mapped.paths.items()]
    return (shlex.join(mapped) or "the pod's command") + (f" ({'; '.join(notes)})" if notes else "")


COMMANDS = [map_image, pack, watch]
