"""The commands of `podling project` for backups."""

import click

COMMANDS: tuple[click.Command, ...] = ()
