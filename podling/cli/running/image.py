"""The command `podling image`, which manages pulled, loaded and mapped images."""

import asyncio
import contextlib
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import click

from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.system import os_errors
from podling.cli.running import image_mapping
from podling.cli.shared.image_context import registries, reported, say_where, warn_about_use
from podling.cli.shared.options import directory
from podling.cli.shared.progress import progress
from podling.cli.shared.value_types import UserPath
from podling.cluster.identity import docker_logins
from podling.cluster.images import ImageTable
from podling.cluster.layout import Layout
from podling.cluster.user_ids import user_namespace
from podling.launcher import image_loading
from podling.launcher.checks import stored_images
from podling.node.images import archives, layers, packed_names, references, unfinished_pulls
from podling.node.images.descriptors import Descriptor, InvalidImage
from podling.node.images.image_store import Image, ImageStore, stored_name
from podling.node.images.logins import Credentials
from podling.node.images.pulling import Puller
from podling.node.images.references import InvalidReference, Reference
from podling.node.images.registry import RegistryError
from podling.node.images.shared_store import COPY, SharedStore
from podling.operate.images import sharing

SCANNERS = {"trivy": ("rootfs", "{}"), "grype": ("dir:{}",)}
"""The supported scanners, with the arguments that make each scan the directory `{}`."""
SHARE_SECONDS = 120.0


@click.group(commands=image_mapping.COMMANDS)
def image() -> None:
    """Manage the images that pods run.

    Nodes pull images from registries and run containers in the image's file system, except at the
    isolation level "process", where pods are plain processes (`podling doctor` shows the level).
    At every level, `map` can make an image name run a program of this machine instead, with nothing
    to build or pull, and `pack` stores a project as it is now, as an image that nodes can run.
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
    with reported():
        reference = references.parse(name)
        image_loading.prepare_store(layout)
        user_namespace.enter(layout)
        pulled = asyncio.run(_pull(layout, reference))
    click.echo(f"{references.familiar(reference)}\t{pulled.manifest.digest}")
    warn_about_use(layout, [pulled])
    say_where(layout)


@image.command()
@directory
@click.argument("path", metavar="SOURCE", type=UserPath(allow_dash=True, readable=False))
@click.option(
    "--name",
    default="",
    metavar="NAME",
    help="Name to give to an image that has none in the archive.",
)
@click.pass_obj
def load(layout: Layout, path: str, name: str) -> None:
    """Load images from an archive, or from Docker or Podman.

    SOURCE is a `docker save` archive, an OCI layout, or `-` for standard input. If there is no such
    file, it is the name of an image in Docker, or else in Podman. The cluster's other machines get
    a copy, if this one has a replica.
    """
    with reported():
        loaded = _load(layout, path, name)
    for each in loaded:
        click.echo(f"{_names(each)}\t{each.manifest.digest}")
    warn_about_use(layout, loaded)
    with reported():
        _share(layout, [name for each in loaded for name in each.names])


def _share(layout: Layout, names: list[str]) -> None:
    me, others = sharing.machines(layout)
    if me is not None and not me.has_replica:
        click.echo(f"on {me.name} only: {sharing.ONLY_A_NODE}", err=True)
        return
    if not others:
        sharing.spread(layout, names, SHARE_SECONDS)  # For the machines that join later.
        return
    with progress(lambda: "copying to the other machines"):
        problems = sharing.spread(layout, names, SHARE_SECONDS)
    for problem in problems:
        click.echo(f"warning: not copied to every machine: {problem}", err=True)
    if not problems:
        click.echo(f"copied to {', '.join(each.name for each in others)}", err=True)


def _load(layout: Layout, source: str, name: str) -> list[Image]:
    if source in ("-", "/dev/stdin"):  # Another user's pipe cannot be opened again by its path.
        if sys.stdin is None or sys.stdin.isatty():
            raise click.UsageError("expected an archive: docker save NAME | podling image load -")
        return image_loading.from_stream(layout, sys.stdin.buffer, "standard input", name)
    if os.path.exists(source):
        return image_loading.from_path(layout, Path(source), name)
    try:
        return image_loading.from_engine(layout, source, name)
    except InvalidReference:
        raise click.UsageError(f"the file {source!r} does not exist") from None
    except image_loading.NotInEngine as error:
        text = f"{source!r} does not exist as a file, or as an image of an engine ({error})"
        raise click.UsageError(text) from None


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
    with reported(), store.reading():
        found = [_find(store, name) for name in names]
        with os_errors.naming("write", output), output.open("wb") as file:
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
    """Scan image NAME for vulnerabilities with Trivy or Grype.

    Trivy is used if both are installed. SCANNER_OPTIONS are passed to the scanner, and its exit
    status is returned. Example: podling image scan web:1 --severity HIGH --exit-code 1
    """
    scanner = next(filter(shutil.which, SCANNERS), None)
    if scanner is None:
        raise click.ClickException(f"no scanner is installed: install {' or '.join(SCANNERS)}")
    store = ImageStore(layout.image_store)
    with reported(), contextlib.ExitStack() as stack:
        user_namespace.enter(layout)
        root = Path(tempfile.mkdtemp(prefix="podling-scan-"))
        stack.callback(remove_tree, root)
        with store.reading():
            layers.flatten(_find(store, name).layers, root)
        arguments = [word.format(root) for word in SCANNERS[scanner]]
        done = subprocess.run([scanner, *arguments, *options], check=False)
    raise SystemExit(done.returncode)


@image.command()
@directory
@click.argument("name")
@click.option(
    "--force", is_flag=True, help="Remove a packed image although the cluster does not respond."
)
@click.pass_obj
def remove(layout: Layout, name: str, force: bool) -> None:
    """Remove image NAME. Running containers keep its files until they exit.

    The copies that other machines got of a loaded or packed image are removed too. Code that a
    deployed project runs is refused.
    """
    store = SharedStore(layout.image_store)
    with reported():
        user_namespace.enter(layout)
        _refuse_running_code(layout, store, name, force=force)
        before, shared = store.held(), _shared_names(store, name)
        problem = sharing.withdraw(layout, shared) if shared else ""
        if _is_unusable(store, name):
            store.untag(None, stored_name(references.parse(name)))
        elif (found := store.find(name)) is None:
            # The agent has just removed a shared one.
            if not shared and not (shared := _withdraw_absent(layout, name)):
                ImageTable(layout).remove(name)
        elif "@" in name or found.id in (name, f"sha256:{name}"):
            store.remove(found)
        else:
            store.untag(found, str(references.parse(name)))
    click.echo(f"{name} is removed")
    is_copy = any(held.mark == COPY for each, held in before.items() if each in shared)
    if problem == sharing.ONLY_A_NODE and not is_copy:
        say_where(layout)
    elif problem:
        effect = "this machine will get it again" if is_copy else "other machines keep their copies"
        click.echo(f"warning: {effect}, since it is still shared: {problem}", err=True)
    elif not shared:
        say_where(layout)


def _refuse_running_code(layout: Layout, store: ImageStore, name: str, *, force: bool) -> None:
    from podling.cluster.clients.admin_client import AdminClient, Unreachable
    from podling.deploy import running_code
    from podling.kube.objects.errors import ApiError

    found = store.find(name)
    names = found.names if found and ("@" in name or found.id.endswith(name)) else [name]
    packed = [*filter(packed_names.is_reserved, names)]
    if not packed or not layout.cluster_file.exists() or _is_unusable(store, name):
        return
    if (me := sharing.machines(layout)[0]) and not me.has_replica:
        return  # It may not ask, and gets a shared image again.
    try:
        projects = running_code.projects(AdminClient.of(layout), packed)
    except (Unreachable, ApiError) as error:
        if force:
            return
        raise click.ClickException(
            f"cannot tell whether a project runs this code ({error}); start the cluster with "
            "`podling up`, or remove the code anyway with --force"
        ) from None
    if projects:
        who = (
            f"project {projects[0]} runs"
            if len(projects) == 1
            else f"projects {', '.join(projects)} run"
        )
        ways = "; ".join(f"podling deploy --down --name {each}" for each in projects)
        raise click.ClickException(f"the {who} this code; deploy other code first, or run: {ways}")


def _withdraw_absent(layout: Layout, name: str) -> dict[str, str]:
    """Stop sharing an image that this machine lacks, as after a restore. Returns it if so."""
    if sharing.machines(layout)[0] is None or name in ImageTable(layout):
        return {}
    try:
        wanted = {stored_name(references.parse(name)): ""}
    except InvalidReference:
        return {}
    return {} if sharing.withdraw(layout, wanted) else wanted


def _shared_names(store: SharedStore, text: str) -> dict[str, str]:
    """Return the shared names that removing `text` takes away, with their digests."""
    found, names = store.find(text), set[str]()
    if found is not None and ("@" in text or found.id in (text, f"sha256:{text}")):
        names.update(found.names)
    elif found is not None or _is_unusable(store, text):
        names.add(stored_name(references.parse(text)))
    held = store.held().items()
    return {name: each.manifest.digest for name, each in held if each.mark and name in names}


def _is_unusable(store: ImageStore, name: str) -> bool:
    try:
        return store.is_unusable(references.parse(name))
    except InvalidReference:
        return False


@image.command("list")
@directory
@click.pass_obj
def list_images(layout: Layout) -> None:
    """List the images with their commands and sizes."""
    store = SharedStore(layout.image_store)
    with reported():
        copies = {name for name, held in store.held().items() if held.mark == COPY}
        rows = [
            (_names(found), shlex.join([*found.config.entrypoint, *found.config.command]),
             f"{found.size / 1e6:.1f} MB{_kind(found, copies)}")
            for found in store.images()
        ]  # fmt: skip
        rows += [
            (name, image_mapping.describe(mapped), "")
            for name, mapped in ImageTable(layout).items()
        ]
    for row in rows:
        click.echo("\t".join(row).rstrip())
    for problem in stored_images.problems(layout):
        click.echo(f"warning: {problem}", err=True)
    say_where(layout)


def _kind(found: Image, copies: set[str]) -> str:
    """Return a further column for a project's code, or for an image from another machine."""
    words = ["packed"] if any(map(packed_names.is_packed, found.names)) else []
    words += ["built"] if any(map(packed_names.is_built, found.names)) else []
    words += ["from another machine"] if copies.issuperset(found.names) else []
    return f"\t{', '.join(words)}" if words else ""


async def _pull(layout: Layout, reference: Reference) -> Image:
    settings = registries(layout)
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
