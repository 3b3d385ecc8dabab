"""The command `podling deploy`, which takes a folder to running services."""

import asyncio
import contextlib
import os
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from podling.aiokit.text.terminal_text import one_line
from podling.cli.shared import releases
from podling.cli.shared.value_types import UserPath
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.launcher.forking.preloading import fast_imports, without_system_authorities

if TYPE_CHECKING:
    from podling.deploy.runner import Request, Runner


@click.command(cls=releases.WithCommand)
@releases.cluster
@click.argument(
    "path",
    metavar="[DIR]",
    default=".",
    type=UserPath(file_okay=False, path_type=Path),
)
@click.option(
    "-f",
    "--file",
    type=UserPath(exists=True, dir_okay=False, path_type=Path),
    multiple=True,
    metavar="FILE",
    help="Compose file or Procfile to read. The paths in it start at DIR (default: the one in DIR, "
    "with its override file). Repeat it to merge compose files.",
)
@click.option(
    "--profile",
    multiple=True,
    metavar="NAME",
    help="Also run the services of this profile (default: those of COMPOSE_PROFILES). Repeatable.",
)
@click.option(
    "--name",
    default="",
    metavar="NAME",
    help="Name of the project and its namespace (default: the compose file's, or else DIR's).",
)
@click.option(
    "--domain",
    multiple=True,
    metavar="[SERVICE=]NAME",
    help="Serve the site at this name, with HTTPS (default: as last time). Repeatable.",
)
@click.option("--no-domain", is_flag=True, help="Remove the project's domains.")
@click.option(
    "--behind-proxy/--no-behind-proxy",
    default=None,
    help="Serve the domains without TLS, to your own proxy, which the cluster must trust "
    "(default: as last time).",
)
@click.option(
    "--scale",
    multiple=True,
    metavar="NAME=N",
    help="Run N replicas of a service (default: as the file says, or else as many as now). "
    "Repeatable.",
)
@click.option(
    "--include",
    multiple=True,
    type=UserPath(path_type=Path),
    metavar="PATH",
    help="Also pack this path in DIR, although git ignores it. Repeatable.",
)
@click.option(
    "--install/--no-install",
    default=None,
    help="Always or never install dependencies (default: if no environment fits).",
)
@click.option(
    "--build/--no-build",
    default=None,
    help="Build images with Docker, Podman or buildah (default: as last time).",
)
@click.option(
    "--recover-after",
    metavar="DURATION",
    callback=lambda _context, _option, text: _order(text),
    help="Start a volume from its copy once its machine has been lost for this long, which can "
    "lose its last seconds, or `off` (default: as last time).",
)
@click.option(
    "--env-file",
    type=UserPath(exists=True, dir_okay=False, path_type=Path),
    metavar="FILE",
    help="File of variables to read in place of .env. The project's later deploys read it too.",
)
@click.option(
    "--replace",
    is_flag=True,
    help="Take over a project that was deployed from another folder or kind of file.",
)
@click.option(
    "--dry-run",
    is_flag=True,
    help="Print the manifests, with Secrets, and apply none. Their code is kept for 30 minutes.",
)
@click.option(
    "--follow", is_flag=True, help="Afterwards, follow the logs of all pods until Ctrl-C."
)
@click.option("--down", is_flag=True, help="Remove the project's services, and keep its volumes.")
@click.option(
    "--volumes", is_flag=True, help="With --down, also delete the volumes and their data."
)
@releases.accept_new_answer
@releases.timeout
@click.pass_context
def deploy(context: click.Context, /, **options: Any) -> None:
    """Run a folder's compose file, Procfile or COMMAND on the cluster.

    This installs dependencies, builds and packs the code, applies ordinary manifests, waits, and
    prints a URL. If the new version fails, it says why, goes back to the previous one, and exits
    with 1. COMMAND must listen on the port in the variable PORT.

    \b
    podling deploy shop --scale web=3
    podling deploy -- python app.py
    podling deploy shop --down
    """
    command = context.meta[releases.COMMAND]
    for_deploys = "dry_run", "follow", "scale", "include", "replace", "install", "build", "domain"
    others = [each for each in (*for_deploys, "recover_after") if options[each]]
    if options["down"] and others:
        raise click.UsageError(f"--down excludes --{others[0].replace('_', '-')}")
    if options["domain"] and options["no_domain"]:
        raise click.UsageError("--domain excludes --no-domain")
    if options["volumes"] and not options["down"]:
        raise click.UsageError("--volumes needs --down")
    if options["dry_run"] and options["follow"]:
        raise click.UsageError("--dry-run excludes --follow")
    if options["file"] and command:
        raise click.UsageError("--file excludes a COMMAND")
    if not options["path"].is_dir():
        hint = ""
        if options["down"]:
            hint = "; take its project down with: podling deploy --down --name NAME"
        raise click.UsageError(f"the directory {str(options['path'])!r} does not exist{hint}")
    _run(context.obj, command, options)


def _run(layout: Layout, command: list[str], options: dict[str, Any]) -> None:
    # Imports are half of the work of a deploy that changes nothing.
    with without_system_authorities(), fast_imports("deploy"):
        from podling.deploy.reading.folder import Choices, Folder
        from podling.deploy.runner import Request

    root = options["path"].resolve()
    files, env_file = [*map(os.path.abspath, options["file"])], _within(root, options["env_file"])
    include = [Path(os.path.normpath(root / each)) for each in options["include"]]
    with releases.reported():
        scale = releases.replicas(options["scale"], "--scale")
        choices = Choices(files, command, env_file, options["profile"], scale, include)
        choices = choices._replace(
            install=options["install"],
            build=options["build"],
            domains=options["domain"] or (() if options["no_domain"] else None),
            behind_proxy=options["behind_proxy"],
            recover_after=options["recover_after"],
        )
        folder = Folder(root, os.environ, choices)
        request = Request(folder, options["name"], options["replace"], options["accept_new_answer"])
        name = folder.name(options["name"])
        runner = releases.runner(name, options["timeout"])
        if options["down"]:
            found = runner.take_down(request, with_volumes=options["volumes"])
            click.echo(f"{name} is down" if found else f"nothing is deployed as {name}")
        elif options["dry_run"]:
            click.echo(_manifests(runner, request, layout, options["timeout"]), nl=False)
        else:
            release, addresses = runner.deploy(request)
            releases.say(f"release {release.number} {release.state}")
            click.echo("\n  ".join([f"{name} is deployed", *addresses]))
        if options["follow"]:
            with contextlib.suppress(KeyboardInterrupt, asyncio.CancelledError):
                runner.follow(name, lambda line: click.echo(one_line(line)))


def _manifests(runner: Runner, request: Request, layout: Layout, seconds: float) -> bytes:
    from podling.deploy.live import Live
    from podling.deploy.runner import Runner

    name = request.folder.name(request.name)
    try:
        live = runner.look(name)
    except LauncherError:  # Manifests for this machine need no running cluster.
        if releases.is_remote():
            raise
        from podling.deploy.targets.stopped import StoppedTarget

        runner = Runner(StoppedTarget(layout, name, releases.say), seconds, releases.say)
        live = Live(name, {})
    return runner.render(request, live)


def _within(root: Path, file: Path | None) -> str:
    """Return a file's path relative to the folder if it lies there, so that it works in other
    clones.
    """
    if file is None:
        return ""
    path = file.parent.resolve() / file.name
    return str(path.relative_to(root) if path.is_relative_to(root) else path)


def _order(text: str | None) -> str:
    from podling.kube.objects import standing_orders

    try:
        standing_orders.parse("off" if text is None else text)
    except ValueError as error:
        raise click.BadParameter(f"it {error}") from None
    return text or ""
