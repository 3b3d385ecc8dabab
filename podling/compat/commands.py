"""Commands and flags of earlier releases, hidden from the help."""

import copy
from collections.abc import Callable

import click

SUBCOMMANDS = {"image": {"add": "map"}}
"""Command -> old subcommand name -> current name."""
FLAGS = {"simulate": {"store": {"--plant": "inject"}}}
"""Command -> subcommand -> old flag -> current parameter name."""


def restore(name: str, command: click.Command) -> None:
    """Add the old subcommands and flags to the top-level command `name`. Idempotent."""
    if not isinstance(command, click.Group):
        return
    for old, current in SUBCOMMANDS.get(name, {}).items():
        alias = copy.copy(command.commands[current])
        alias.hidden = True
        command.add_command(alias, old)
    for subcommand, flags in FLAGS.get(name, {}).items():
        for old, current in flags.items():
            _add_flag(command.commands[subcommand], old, current)


def _add_flag(command: click.Command, flag: str, parameter: str) -> None:
    if any(flag in each.opts for each in command.params):
        return
    current = next(each for each in command.params if each.name == parameter)
    old = click.Option(
        [flag],
        type=current.type,
        hidden=True,
        expose_value=False,
        is_eager=True,
        callback=_as_default_of(parameter),
    )
    command.params.append(old)


def _as_default_of(parameter: str) -> Callable[[click.Context, click.Parameter, object], None]:
    def callback(context: click.Context, _: click.Parameter, value: object) -> None:
        if value is not None:
            context.default_map = {**(context.default_map or {}), parameter: value}

    return callback
