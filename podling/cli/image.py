"""The command `podling image`, which manages pulled, loaded and mapped images."""

import asyncio
import contextlib
import os
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import click

from podling.aiokit.file_trees import remove_tree
from podling.cli.options import directory
from podling.cli.progress import progress
from podling.cli.value_types import UserPath
from podling.cluster.errors import LauncherError
from podling.cluster.identity import docker_logins
from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.launcher import stored_images
from podling.node.images import archives, layers, references, unfinished_pulls
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.image_policy import ImageRefused
from podling.node.images.image_store import Image, ImageStore, stored_name
from podling.node.images.logins import Credentials
from podling.node.images.mapped_images import MappedImage
from podling.node.images.pulling import Puller
from podling.node.images.references import InvalidReference, Reference
from podling.node.images.registry import RegistryError
from podling.node.images.registry_settings import RegistrySettings

SCANNERS = {"trivy": ("rootfs", "{}"), "grype": ("dir:{}",)}
"""The supported scanners, with the arguments that make each scan the directory `{}`."""


@click.group()
def image() -> None:
    """Manage the images that pods run.

    Nodes pull images from registries and run containers in the image's file system, except at the
    isolation level "process", where pods are plain processes (`podling doctor` shows the level).
    At every level, `map` can make an image name run a program of this machine instead, with nothing
    to build or pull.
    """


@image.command()
@directory
@click.argument("name")
@click.pass_obj
def pull(layout: Layout, name: str) -> None:
    """Pull image NAME from its registry.

    This uses the credentials of `docker login`, Docker's credential helpers, and the cluster's
    mirrors, insecure registries and image policy. Every pod may use the image, without a secret.
    """
    with _reported():
        reference = references.parse(name)
        layout.create()
        pulled = asyncio.run(_pull(layout, reference))
    click.echo(f"{references.familiar(reference)}\t{pulled.manifest.digest}")
    _say_where(layout)


@image.command()
@directory
@click.argument("path", type=UserPath(exists=True, path_type=Path))
@click.option(
    "--name",
    default="",
    metavar="NAME",
    help="Name to give to an image that has none in the archive.",
)
@click.pass_obj
def load(layout: Layout, path: Path, name: str) -> None:
    """Load the images in PATH, which is a `docker save` archive or an OCI layout."""
    with _reported():
        layout.create()
        for loaded in archives.load(ImageStore(layout.image_store), path, name):
            click.echo(f"{_names(loaded)}\t{loaded.manifest.digest}")
    _say_where(layout)


@image.command()
@directory
@click.argument("names", nargs=-1, required=True)
@click.option(
    "--output",
    "-o",
    type=UserPath(path_type=Path),
    required=True,
    metavar="FILE",
    help="Archive to write.",
)
@click.pass_obj
def save(layout: Layout, names: tuple[str, ...], output: Path) -> None:
    """Write images to an archive that every container engine can load."""
    store = ImageStore(layout.image_store)
    with _reported():
        found = [_find(store, name) for name in names]
        with output.open("wb") as file:
            archives.save(store, found, file)
            file.flush()
            if output.is_file():  # It may be a pipe.
                os.fsync(file.fileno())


@image.command(context_settings={"ignore_unknown_options": True})
@directory
@click.argument("name")
@click.argument("options", nargs=-1, metavar="[SCANNER_OPTIONS]...", type=click.UNPROCESSED)
@click.pass_obj
def scan(layout: Layout, name: str, options: tuple[str, ...]) -> None:
    """Scan image NAME for vulnerabilities with the installed Trivy or Grype.

    Trivy is used if both are installed. SCANNER_OPTIONS are passed to the scanner, and its exit
    status is returned. Example: podling image scan web:1 --severity HIGH --exit-code 1
    """
    scanner = next(filter(shutil.which, SCANNERS), None)
    if scanner is None:
        raise click.ClickException(f"no scanner is installed: install {' or '.join(SCANNERS)}")
    store = ImageStore(layout.image_store)
    with _reported(), contextlib.ExitStack() as stack:
        found = _find(store, name)
        root = Path(tempfile.mkdtemp(prefix="podling-scan-"))
        stack.callback(remove_tree, root)
        layers.flatten(found.layers, root)
        arguments = [word.format(root) for word in SCANNERS[scanner]]
        done = subprocess.run([scanner, *arguments, *options], check=False)
    raise SystemExit(done.returncode)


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


@image.command("map", cls=_MapCommand, context_settings={"ignore_unknown_options": True})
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
    with _reported():
        ImageTable(layout).add(name, mapped)
        shadowed = ImageStore(layout.image_store).find(name)
    click.echo(f"{name} runs: {_describe(mapped)}")
    if not _registries(layout).policy.is_local(name):
        click.echo("warning: the image policy has no rule with `local: true` for it", err=True)
    if shadowed:
        remedy = f"podling image remove {name}"
        click.echo(
            f"warning: a stored image of that name takes precedence; see: {remedy}", err=True
        )
    _say_where(layout)


def _located(program: str) -> str:
    """Make a path such as `bin/manager` absolute, since a container has another working
    directory.
    """
    found = (path for path in (program, os.path.expanduser(program)) if os.path.isfile(path))
    return next(map(os.path.abspath, found), program) if "/" in program else program


def _describe(mapped: MappedImage) -> str:
    notes = [f"user {mapped.user}"] if mapped.user else []
    notes += [f"{path} is {shlex.join(command)}" for path, command in mapped.paths.items()]
    return shlex.join(mapped) + (f" ({'; '.join(notes)})" if notes else "")


@image.command()
@directory
@click.argument("name")
@click.pass_obj
def remove(layout: Layout, name: str) -> None:
    """Remove image NAME. Running containers keep its files until they exit."""
    store = ImageStore(layout.image_store)
    with _reported():
        if _is_unusable(store, name):
            store.untag(None, stored_name(references.parse(name)))
        elif (found := store.find(name)) is None:
            ImageTable(layout).remove(name)
        elif "@" in name or found.id in (name, f"sha256:{name}"):
            store.remove(found)
        else:
            store.untag(found, str(references.parse(name)))
    click.echo(f"{name} is removed")
    _say_where(layout)


def _is_unusable(store: ImageStore, name: str) -> bool:
    try:
        return store.is_unusable(references.parse(name))
    except InvalidReference:
        return False


@image.command("list")
@directory
@click.pass_obj
def list_images(layout: Layout) -> None:
    """List the images with their commands, and the sizes of those that are not mapped."""
    with _reported():
        rows = [
            (_names(found), shlex.join([*found.config.entrypoint, *found.config.command]),
             f"{found.size / 1e6:.1f} MB")
            for found in ImageStore(layout.image_store).images()
        ]  # fmt: skip
        rows += [(name, _describe(mapped), "") for name, mapped in ImageTable(layout).items()]
    for row in rows:
        click.echo("\t".join(row).rstrip())
    for problem in stored_images.problems(layout):
        click.echo(f"warning: {problem}", err=True)
    _say_where(layout)


def _say_where(layout: Layout) -> None:
    if layout.roster.exists() and (machine := cluster_file.load(layout.cluster_file).machine):
        click.echo(f"on {machine.name} only: each machine has its own images", err=True)


def _registries(layout: Layout) -> RegistrySettings:
    if layout.cluster_file.exists():
        return cluster_file.load(layout.cluster_file).registries
    return RegistrySettings()


async def _pull(layout: Layout, reference: Reference) -> Image:
    settings = _registries(layout)
    store, name = ImageStore(layout.image_store), references.familiar(reference)
    blobs: set[Descriptor] = set()
    *others, last = _logins(reference) or [Credentials()]
    with ThreadPoolExecutor(1) as executor, progress(lambda: _pull_state(name, store, blobs)):
        puller = Puller(store, executor, settings, on_download=blobs.update)
        for credentials in others:
            with contextlib.suppress(RegistryError):
                return await puller.pull(reference, credentials)
        return await puller.pull(reference, last)


def _pull_state(name: str, store: ImageStore, blobs: set[Descriptor]) -> str:
    sizes = [(unfinished_pulls.downloaded(store, blob), blob.size) for blob in blobs.copy()]
    if not sizes:
        return f"resolving {name}"
    done, total = map(sum, zip(*sizes, strict=True))
    if done >= total:
        return f"unpacking {name}"
    return f"pulling {name}: {done / 1e6:.1f} of {total / 1e6:.1f} MB"


def _logins(reference: Reference) -> list[Credentials]:
    try:
        return docker_logins.find(reference)
    except docker_logins.LoginError as error:
        click.echo(f"warning: pulling without a login: {error}", err=True)
        return []


def _find(store: ImageStore, name: str) -> Image:
    found = store.find(name)
    if found is None:
        raise InvalidImage(f"there is no pulled or loaded image {name!r}; see: podling image list")
    return found


def _names(found: Image) -> str:
    return ", ".join(references.familiar(references.parse(name)) for name in found.names)


@contextlib.contextmanager
def _reported() -> Iterator[None]:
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
