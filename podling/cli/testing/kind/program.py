"""kind's commands, with its flags, its exit codes, and the output that scripts read."""

import contextlib
import io
import os
import platform
import shlex
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import BinaryIO

import click

import podling
from podling.aiokit.system import architectures, os_errors
from podling.cli.shared.launching import advise_on_proxy
from podling.cli.shared.options import duration
from podling.cli.shared.progress import say
from podling.cli.shared.value_types import UserPath
from podling.cluster import real_nodes
from podling.cluster.errors import LauncherError
from podling.cluster.identity import user_kubeconfig
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.kube.encoding import yaml_writer
from podling.kube.objects.errors import ApiError
from podling.launcher.checks import machine_limits
from podling.tools.kind import clusters, configuration

VERSION = "0.33.0"
"""The release of kind whose commands these are."""
READY_SECONDS = 120.0
NAME_VARIABLE = "KIND_CLUSTER_NAME"
SWITCHES = {
    "-A", "--all", "--all-clusters", "-h", "--help", "--internal", "-q", "--quiet", "--retain",
    "--strict", "--version",
}  # fmt: skip


def run(arguments: Sequence[str], *, strict: bool = False) -> int:
    """Run kind with these arguments, and return its exit code."""
    words, quiet = rearranged(arguments)
    defaults = {"create": {"cluster": {"strict": strict}}}
    with contextlib.redirect_stderr(io.StringIO() if quiet else sys.stderr):
        try:
            code = kind.main(words, "kind", standalone_mode=False, obj=quiet, default_map=defaults)
            return code or 0
        except click.ClickException as error:
            say(f"ERROR: {error.format_message()}")
        except (LauncherError, ApiError, OSError) as error:
            say(f"ERROR: {os_errors.describe(error)}")
    return 1


def rearranged(arguments: Sequence[str]) -> tuple[list[str], bool]:
    """Move the flags behind the subcommand, where click wants them. Also return whether -q is set.

    >>> rearranged(["-v=1", "load", "-n", "a", "-q", "docker-image", "web"])
    (['load', 'docker-image', 'web', '-n', 'a'], True)
    """
    words, flags, quiet = [], [], False
    rest = iter(arguments)
    for word in rest:
        flag, has_value, value = word.partition("=")
        if word == "--":
            flags += [word, *rest]
        elif word == "-" or not word.startswith("-"):
            words.append(word)
        elif flag in SWITCHES:
            is_set = not has_value or click.BOOL(value)
            if flag in ("-q", "--quiet"):
                quiet = is_set
            elif is_set:
                flags.append(flag)
        else:
            if not flag.startswith("--") and len(flag) > 2:  # The value is attached, as in -v1.
                flag, has_value, value = word[:2], "=", word[2:]
            given = value if has_value else next(rest, None)
            if flag not in ("-v", "--verbosity"):
                flags += [flag] if given is None else [flag, given]
    return [*words, *flags], quiet


name_option = click.option(
    "--name",
    "-n",
    envvar=NAME_VARIABLE,
    default=configuration.DEFAULT_NAME,
    help=f"Name of the cluster (default: ${NAME_VARIABLE}, or kind).",
)
kubeconfig_option = click.option(
    "--kubeconfig",
    "path",
    callback=lambda _context, _option, value: Path(value) if value else None,
    metavar="FILE",
    help="Kubeconfig to change (default: $KUBECONFIG, or ~/.kube/config).",
)
internal_option = click.option(
    "--internal", is_flag=True, help="Use the address at which pods reach the API."
)
nodes_option = click.option(
    "--nodes", multiple=True, help="Nodes that need the images. All nodes get them in any case."
)


@click.group(context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(VERSION, message="kind version %(version)s")
def kind() -> None:
    """Manage Podling clusters with kind's commands.

    Every command accepts -q, which silences standard error, and -v N, which has no effect.
    """


create, delete, get, export, load = groups = (
    click.Group("create", help="Create a cluster."),
    click.Group("delete", help="Delete clusters."),
    click.Group("get", help="Print clusters, nodes or a kubeconfig."),
    click.Group("export", help="Export a kubeconfig or logs."),
    click.Group("load", help="Load images into a cluster."),
)
for group in groups:
    kind.add_command(group)


def _version() -> str:
    machine = architectures.in_go(platform.machine())
    return f"kind v{VERSION} podling{podling.__version__} {sys.platform}/{machine}"


@kind.command()
@click.pass_obj
def version(quiet: bool) -> None:
    """Print the version."""
    click.echo(VERSION if quiet else _version())


@create.command("cluster")
@click.option(
    "--name",
    "-n",
    envvar=NAME_VARIABLE,
    default="",
    help=f"Name of the cluster (default: ${NAME_VARIABLE}, the name in the file, or kind).",
)
@click.option(
    "--config", default="", metavar="FILE", help="Configuration, or - for standard input."
)
@click.option("--image", default="", help="Node image, whose tag selects the Kubernetes version.")
@click.option("--retain", is_flag=True, help="Keep a cluster that fails to start, with its logs.")
@click.option(
    "--wait", type=duration, default="0s", help="How long to wait until Ready (at least 2m)."
)
@click.option(
    "--strict",
    is_flag=True,
    help="Create the cluster as `podling up --strict` does. The real kind lacks this flag.",
)
@kubeconfig_option
def create_cluster(
    name: str, config: str, image: str, retain: bool, wait: float, strict: bool, path: Path | None
) -> None:
    """Create a cluster, and make it kubectl's current context."""
    real_nodes.require("`kind create cluster`")
    content = None
    if config:
        with click.open_file(config, "rb") as file:
            content = file.read(configuration.BYTES_MAX + 1)
    plan = configuration.read(content, name, image)
    plan.settings["strict"] = strict
    user_kubeconfig.load(_target(clusters.layout_of(plan.name), path))  # It may be damaged.
    for warning in dict.fromkeys(plan.warnings):
        say(f"warning: {warning}")
    say(f'Creating cluster "{plan.name}" ...')
    with clusters.turn(plan.name, say) as advise:
        layout = clusters.create(plan, max(wait, READY_SECONDS), advise, retain=retain)
        cluster = cluster_file.load(layout.cluster_file)
        for line in machine_limits.describe(machine_limits.of_nodes(layout, cluster)):
            advise(line)
        _export(plan.name, path, internal=False)
    where = f" --kubeconfig {shlex.quote(str(path))}" if path else ""
    say(f"  kubectl cluster-info --context kind-{plan.name}{where}")
    say(f"  podling --dir {shlex.quote(str(layout.root))} status")
    advise_on_proxy(cluster)


def _target(layout: Layout, path: Path | None) -> Path:
    return path or user_kubeconfig.target(layout, os.environ)


def _export(name: str, path: Path | None, *, internal: bool) -> None:
    content = clusters.kubeconfig(name, internal=internal)
    user_kubeconfig.switch_to(content, _target(clusters.layout_of(name), path))
    say(f'Set kubectl context to "kind-{name}"')


@delete.command("cluster")
@name_option
@kubeconfig_option
def delete_cluster(name: str, path: Path | None) -> None:
    """Delete a cluster and its context. It is no error if there is none."""
    say(f'Deleting cluster "{name}" ...')
    with clusters.turn(name, say) as advise:
        clusters.delete(name, path, advise)


@delete.command("clusters")
@click.argument("names", nargs=-1)
@click.option("--all", "-A", "every", is_flag=True, help="Delete all clusters.")
@kubeconfig_option
@click.pass_context
def delete_clusters(
    context: click.Context, names: Sequence[str], every: bool, path: Path | None
) -> None:
    """Delete several clusters."""
    if not names and not every:
        raise click.UsageError("no cluster names provided")
    for name in clusters.names() if every else names:
        context.invoke(delete_cluster, name=name, path=path)


def _list(lines: list[str], otherwise: str) -> None:
    click.echo("\n".join(lines) or otherwise, err=not lines)


@get.command("clusters")
def get_clusters() -> None:
    """Print the names of the clusters."""
    _list(clusters.names(), "No kind clusters found.")


@get.command("nodes")
@name_option
@click.option("--all-clusters", "-A", is_flag=True, help="Print the nodes of all clusters.")
def get_nodes(name: str, all_clusters: bool) -> None:
    """Print the names of a cluster's nodes."""
    chosen = clusters.names() if all_clusters else [name]
    _list([node for each in chosen for node in clusters.node_names(each)], "No kind nodes found.")


@get.command("kubeconfig")
@name_option
@internal_option
def get_kubeconfig(name: str, internal: bool) -> None:
    """Print a cluster's kubeconfig."""
    with clusters.turn(name, say):
        click.echo(yaml_writer.dumps(clusters.kubeconfig(name, internal=internal)), nl=False)


@export.command("kubeconfig")
@name_option
@kubeconfig_option
@internal_option
def export_kubeconfig(name: str, path: Path | None, internal: bool) -> None:
    """Add a cluster's context to your kubeconfig, and select it."""
    with clusters.turn(name, say):
        _export(name, path, internal=internal)


@export.command("logs")
@name_option
@click.argument("folder", metavar="[DIRECTORY]", type=UserPath(path_type=Path), required=False)
def export_logs(name: str, folder: Path | None) -> None:
    """Copy the logs of a cluster and its pods to DIRECTORY.

    The default is a temporary directory.
    """
    layout = clusters.existing(name)
    folder = folder or Path(tempfile.mkdtemp())
    say(f'Exporting logs for cluster "{name}" to:')
    click.echo(folder)
    clusters.export_logs(layout, folder)
    (folder / "kind-version.txt").write_text(_version())


def _with_nodes(name: str, nodes: Sequence[str]) -> Layout:
    if not (known := clusters.node_names(name)):
        raise LauncherError(f'no nodes found for cluster "{name}"')
    for node in ",".join(nodes).split(","):
        if node and node not in known:
            raise LauncherError(f'unknown node: "{node}"')
    return clusters.layout_of(name)


@load.command("docker-image")
@name_option
@nodes_option
@click.argument("images", nargs=-1, required=True)
def load_image(name: str, nodes: Sequence[str], images: Sequence[str]) -> None:
    """Load images from Docker, or else from Podman."""
    from podling.cli.shared.image_context import reported, warn_about_use
    from podling.launcher import image_loading

    with reported(), clusters.turn(name, say):
        layout = _with_nodes(name, nodes)
        for image in dict.fromkeys(images):
            try:
                warn_about_use(layout, image_loading.from_engine(layout, image))
            except image_loading.NotInEngine as error:
                raise LauncherError(f'image: "{image}" not present locally ({error})') from None
            say(f'Loaded image "{image}"')


@load.command("image-archive")
@name_option
@nodes_option
@click.argument("archives", nargs=-1, required=True, type=click.File("rb"))
def load_archive(name: str, nodes: Sequence[str], archives: Sequence[BinaryIO]) -> None:
    """Load the images in archives of `docker save`."""
    from podling.cli.shared.image_context import reported, warn_about_use
    from podling.launcher import image_loading

    with reported(), clusters.turn(name, say):
        layout = _with_nodes(name, nodes)
        for archive in archives:
            warn_about_use(layout, image_loading.from_stream(layout, archive, archive.name))
