"""The commands of `podling project` for logs."""

import click

COMMANDS: tuple[click.Command, ...] = ()
