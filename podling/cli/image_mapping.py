"""The command `podling image map`, which makes an image name run a program of this machine."""

import os
import shlex

import click

from podling.cli.image_context import registries, reported, say_where
from podling.cli.options import directory
from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.node.images.image_store import ImageStore
from podling.node.images.mapped_images import MappedImage


class _MapCommand(click.Command):
    """Passes --user and --path on to COMMAND once that has begun, even without `--`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        options, at, words = ("--user", "--path", "--dir"), 0, 0
        while at < len(args) and args[at] != "--":
            if words > 1 and args[at].partition("=")[0] in options[:2]:
                args = [*args[:at], "--", *args[at:]]
                break
            words += not args[at].startswith("-")
            at += 2 if args[at] in options else 1
        return super().parse_args(ctx, args)


@click.command("map", cls=_MapCommand, context_settings={"ignore_unknown_options": True})
@directory
@click.argument("name")
@click.argument("command", nargs=-1, required=True, type=click.UNPROCESSED)
@click.option(
    "--user",
    default="",
    metavar="UID[:GID]",
    help="Run containers as this user unless they name one, like USER in a Dockerfile "
    "(default: the user that runs the node).",
)
@click.option(
    "--path",
    "paths",
    multiple=True,
    metavar="PATH[=PROGRAM]",
    help="Run PROGRAM (default: COMMAND) where a manifest, probe or exec names PATH. Repeatable.",
)
@click.pass_obj
def map_image(
    layout: Layout, name: str, command: tuple[str, ...], user: str = "", paths: tuple[str, ...] = ()
) -> None:
    """Make image NAME run COMMAND, a program of this machine.

    \b
    podling image map web:1 -- python3 -m http.server
    podling image map controller --user 65532 --path /manager -- bin/manager
    """
    command = (_located(command[0]), *command[1:])
    programs = {
        path: (_located(program),) if equals else command
        for path, equals, program in (each.partition("=") for each in paths)
    }
    try:
        mapped = MappedImage(command, user, programs)
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    with reported():
        ImageTable(layout).add(name, mapped)
        shadowed = ImageStore(layout.image_store).find(name)
    click.echo(f"{name} runs: {describe(mapped)}")
    if not registries(layout).policy.is_local(name):
        click.echo("warning: the image policy has no rule with `local: true` for it", err=True)
    if shadowed:
        remedy = f"podling image remove {name}"
        click.echo(
            f"warning: a stored image of that name takes precedence; see: {remedy}", err=True
        )
    say_where(layout)


def _located(program: str) -> str:
    """Make a path such as `bin/manager` absolute, since a container has another working
    directory.
    """
    found = (path for path in (program, os.path.expanduser(program)) if os.path.isfile(path))
    return next(map(os.path.abspath, found), program) if "/" in program else program


def describe(mapped: MappedImage) -> str:
    notes = [f"user {mapped.user}"] if mapped.user else []
    notes += [f"{path} is {shlex.join(command)}" for path, command in mapped.paths.items()]
    return shlex.join(mapped) + (f" ({'; '.join(notes)})" if notes else "")


COMMANDS = [map_image]
