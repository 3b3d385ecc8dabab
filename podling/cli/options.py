"""Options that several commands share."""

from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

import click

from podling.aiokit import durations
from podling.cluster.layout import Layout
from podling.node.images.registry_settings import RegistrySettings

Function = TypeVar("Function", bound=Callable[..., Any])


def _use(context: click.Context, _: click.Parameter, value: Path | None) -> None:
    if value is not None:
        context.obj = Layout.at(value)


def directory(function: Function) -> Function:
    """`--dir` after the command as well as before it."""
    return click.option(
        "--dir",
        type=click.Path(path_type=Path),
        expose_value=False,
        callback=_use,
        is_eager=True,
        help="Where everything of the cluster lives.",
    )(function)


def _registry_list(_: click.Context, option: click.Parameter, values: tuple[str, ...]) -> str:
    text = ",".join(values)
    try:
        RegistrySettings.parse(*((text, "") if option.name == "registry_mirror" else ("", text)))
    except ValueError as error:
        raise click.UsageError(str(error)) from None
    return text


def registries(function: Function) -> Function:
    """`--registry-mirror` and `--insecure-registry`, as `RegistrySettings.parse` takes them."""
    mirror = click.option(
        "--registry-mirror",
        metavar="[REGISTRY=]URL",
        multiple=True,
        callback=_registry_list,
        help="Ask it first for images of REGISTRY: docker.io by default, '*' for all. Repeatable.",
    )
    insecure = click.option(
        "--insecure-registry",
        metavar="HOST[:PORT]",
        multiple=True,
        callback=_registry_list,
        help="Accept any certificate of this registry, or plain HTTP. Repeatable.",
    )
    return mirror(insecure(function))


def duration(text: str) -> float:
    """The type of an option such as `--ttl 1h30m`; its value is seconds."""
    return durations.parse(text)
