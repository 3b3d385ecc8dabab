"""The cluster settings and messages that the subcommands of `podling image` share."""

import contextlib
from collections.abc import Iterator

import click

from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.node.images.descriptors import InvalidImage
from podling.node.images.image_policy import ImageRefused
from podling.node.images.references import InvalidReference
from podling.node.images.registry import RegistryError
from podling.node.images.registry_settings import RegistrySettings


def say_where(layout: Layout) -> None:
    if layout.roster.exists() and (machine := cluster_file.load(layout.cluster_file).machine):
        click.echo(f"on {machine.name} only: each machine has its own images", err=True)


def registries(layout: Layout) -> RegistrySettings:
    if layout.cluster_file.exists():
        return cluster_file.load(layout.cluster_file).registries
    return RegistrySettings()


@contextlib.contextmanager
def reported() -> Iterator[None]:
    """Turn expected errors into one-line messages of the command."""
    try:
        yield
    except (
        LauncherError,
        ImageRefused,
        InvalidImage,
        InvalidReference,
        RegistryError,
        OSError,
    ) as error:
        raise click.ClickException(str(error)) from None
