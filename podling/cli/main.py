"""The entry point of the `podling` command. For `podling --help`, it imports little but click."""

from pathlib import Path
from typing import Any

import click

import podling
from podling.cli.commands import COMMANDS, INSTEAD, KIND_COMMANDS, SECTIONS
from podling.cli.shared.lazy_group import LazyGroup
from podling.cli.shared.value_types import UserPath
from podling.launcher.forking.preloading import fast_imports

LINUX_ONLY = [
    "image",
    "join",
    "install",
    "uninstall",
    "supervise",
    "unshare",
    "node",
    "kubelet",
    "runtime",
    "conformance",
]


class MainGroup(LazyGroup):
    """The top-level command, which lists its subcommands in sections."""

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        if command := super().get_command(ctx, cmd_name):
            return command
        from podling.aiokit.text.similar_names import nearest

        meant = INSTEAD.get(cmd_name) or nearest(cmd_name, COMMANDS)
        if meant and not ctx.resilient_parsing:
            message = f"No such command '{cmd_name}'. Did you mean: {meant}"
            if cmd_name in KIND_COMMANDS:
                message += '\nFor kind\'s own commands, run: eval "$(podling kind)"'
            ctx.fail(message)
        return None

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands before the options, so that the first screen has the common ones."""
        self.format_commands(ctx, formatter)
        click.Command.format_options(self, ctx, formatter)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        for section, summaries in SECTIONS.items():
            with formatter.section(section):
                formatter.write_dl(list(summaries.items()))

    def invoke(self, ctx: click.Context) -> Any:
        """Run the subcommand, and report expected errors in one line instead of a traceback."""
        with fast_imports("main"):
            from podling.aiokit.system import os_errors
            from podling.cluster.errors import LauncherError
            from podling.kube.objects.errors import ApiError
        try:
            return super().invoke(ctx)
        except BrokenPipeError:
            raise
        except ApiError as error:
            from podling.launcher import outdated

            text = outdated.explain(ctx.obj, error) if ctx.obj else str(error)
            raise click.ClickException(text) from error
        except (LauncherError, OSError) as error:
            raise click.ClickException(os_errors.describe(error)) from error


def _show_version(context: click.Context, _: click.Parameter, wanted: bool) -> None:
    """Unlike click's own option, this looks the version up only when it is asked for."""
    if wanted:
        click.echo(f"podling, version {podling.__version__}")
        context.exit()


@click.group(
    cls=MainGroup, loaders=COMMANDS, context_settings={"help_option_names": ["-h", "--help"]}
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
    type=UserPath(path_type=Path),
    metavar="DIRECTORY",
    help="Directory of the cluster's data, certificates and logs (default: $PODLING_DIR, or "
    "~/.podling).",
)
@click.pass_context
def main(context: click.Context, directory: Path | None) -> None:
    """Podling runs a highly available Kubernetes cluster as ordinary processes.

    Begin with `podling up`. Use the cluster with `podling deploy`, kubectl, gRPC or pytest. Kill a
    node or the Raft leader with `podling chaos kill`, or test your application with `podling chaos
    drill`.
    """
    from podling.cluster.layout import Layout

    if context.invoked_subcommand in LINUX_ONLY:
        from podling.cluster import real_nodes

        real_nodes.require(f"`podling {context.invoked_subcommand}`")
    # The default is left to a command's own --dir, since finding it can fail.
    context.obj = directory and Layout.at(directory)
