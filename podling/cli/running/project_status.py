"""The commands of `podling project` for status."""

import click

COMMANDS: tuple[click.Command, ...] = ()
