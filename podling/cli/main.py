"""The entry point of the `podling` command, and the list of its subcommands."""

import importlib
from pathlib import Path
from typing import Any

import click

import podling
from podling.cli.lazy_group import LazyGroup, load_command
from podling.cli.value_types import UserPath
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.compat import commands as old_commands
from podling.kube.objects.errors import ApiError

DEFAULT_DIR = "~/.podling"

SECTIONS = {
    "Run a cluster": {
        "up": "podling.cli.cluster:up",
        "down": "podling.cli.cluster:down",
        "status": "podling.cli.status:status",
        "ui": "podling.cli.ui:ui",
        "kubectl": "podling.cli.kubectl:kubectl",
        "kubeconfig": "podling.cli.kubeconfig:kubeconfig",
        "image": "podling.cli.image:image",
        "logs": "podling.cli.logs:logs",
        "network": "podling.cli.network:network",
        "doctor": "podling.cli.doctor:doctor",
        "completion": "podling.cli.completion:completion",
    },
    "Test and inject faults": {
        "chaos": "podling.cli.chaos:chaos",
        "clock": "podling.cli.clock:clock",
        "snapshot": "podling.cli.snapshot:snapshot",
        "rbac": "podling.cli.rbac:rbac",
        "envtest": "podling.cli.envtest:envtest",
        "conformance": "podling.cli.conformance:conformance",
        "simulate": "podling.cli.simulate:simulate",
    },
    "Operate machines": {
        "join": "podling.cli.machines:join",
        "token": "podling.cli.machines:token",
        "machine": "podling.cli.machines:machine",
        "install": "podling.cli.maintenance:install",
        "supervise": "podling.cli.maintenance:supervise",
        "upgrade": "podling.cli.maintenance:upgrade",
        "backup": "podling.cli.backup:backup",
        "encryption": "podling.cli.encryption:encryption",
    },
    "Run one component in the foreground": {
        "server": "podling.cli.processes:server",
        "node": "podling.cli.processes:node",
        "store": "podling.cli.store:store",
        "apiserver": "podling.cli.apiserver:apiserver",
        "kubelet": "podling.cli.kubelet:kubelet",
        "runtime": "podling.cli.runtime:runtime",
    },
}
COMMANDS = {name: place for places in SECTIONS.values() for name, place in places.items()}


class MainGroup(LazyGroup):
    """The top-level command, which lists its subcommands in sections."""

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        command = super().get_command(ctx, cmd_name)
        if command is not None:
            old_commands.restore(cmd_name, command)
        return command

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        for section, places in SECTIONS.items():
            rows = [
                (name, load_command(each).get_short_help_str(200)) for name, each in places.items()
            ]
            with formatter.section(section):
                formatter.write_dl(rows)

    def invoke(self, ctx: click.Context) -> Any:
        """Run the subcommand, and report expected errors in one line instead of a traceback."""
        try:
            return super().invoke(ctx)
        except BrokenPipeError:
            raise
        except ApiError as error:
            outdated = importlib.import_module("podling.launcher.outdated")
            raise click.ClickException(outdated.explain(ctx.obj, error)) from error
        except (LauncherError, OSError) as error:
            raise click.ClickException(str(error)) from error


def _show_version(context: click.Context, _: click.Parameter, wanted: bool) -> None:
    """Unlike click's own option, this looks the version up only when it is asked for."""
    if wanted:
        click.echo(f"podling, version {podling.__version__}")
        context.exit()


@click.group(
    cls=MainGroup, places=COMMANDS, context_settings={"help_option_names": ["-h", "--help"]}
)
@click.option(
    "--version",
    is_flag=True,
    is_eager=True,
    expose_value=False,
    callback=_show_version,
    help="Show the version and exit.",
)
@click.option(
    "--dir",
    "directory",
    envvar="PODLING_DIR",
    default=DEFAULT_DIR,
    show_default=True,
    type=UserPath(path_type=Path),
    metavar="DIRECTORY",
    help="Directory of the cluster's data, certificates and logs. Also set by $PODLING_DIR.",
)
@click.pass_context
def main(context: click.Context, directory: Path) -> None:
    """Podling runs a real, highly available Kubernetes cluster as ordinary processes.

    Begin with `podling up`.
    """
    context.obj = Layout.at(directory)
