"""The options and the error reporting that `podling deploy` and `podling project` share."""

import asyncio
import contextlib
import functools
import os
import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import click

from podling.aiokit.system import os_errors
from podling.aiokit.text.terminal_text import one_line
from podling.cli.shared import findings, progress
from podling.cli.shared.options import directory
from podling.cli.shared.value_types import Timeout, UserPath
from podling.launcher.forking.preloading import fast_imports

if TYPE_CHECKING:
    from podling.deploy.rollouts.failure import DeployFailed
    from podling.deploy.runner import Runner
    from podling.deploy.targets.api_session import ApiSession
    from podling.deploy.targets.connection import Connection

COMMAND = "podling.deploy.command"

timeout = click.option(
    "--timeout",
    type=Timeout(),
    default="3m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for each service.",
)
accept_new_answer = click.option(
    "--accept-new-answer",
    is_flag=True,
    help="Succeed even if a site's page / turns into a status 4xx, or into a loop of redirects.",
)


def _checked(_: click.Context, __: click.Parameter, name: str) -> str:
    from podling.deploy import model

    if not model.is_name(name):
        raise click.BadParameter(
            f"{name!r} is not a valid name of a project; see: podling project list"
        )
    return name


project_name = click.argument("name", metavar="PROJECT", callback=_checked)


class WithCommand(click.Command):
    """A click command that stores the arguments after `--` in `ctx.meta[COMMAND]`.

    click would otherwise take the first of them for an optional argument that was left out.
    """

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        at = args.index("--") if "--" in args else len(args)
        ctx.meta[COMMAND] = args[at + 1 :]
        return super().parse_args(ctx, args[:at])

    def collect_usage_pieces(self, ctx: click.Context) -> list[str]:
        return [*super().collect_usage_pieces(ctx), "[-- COMMAND...]"]


def cluster[Function: Callable[..., Any]](function: Function) -> Function:
    """Add the options `--dir`, `--kubeconfig` and `--context` to a command, for
    `runner` and `session` to read.
    """

    @functools.wraps(function)
    def chosen(
        *arguments: Any, kubeconfig: Path | None, kube_context: str | None, **rest: Any
    ) -> Any:
        context = click.get_current_context()
        # An empty value comes from a variable that is not set, and must not mean this machine.
        if kube_context == "":
            raise click.UsageError("--context is empty")
        typed = click.core.ParameterSource.COMMANDLINE
        sources = (
            context.get_parameter_source("dir"),
            context.find_root().get_parameter_source("directory"),
        )
        if (kubeconfig or kube_context) and typed in sources:
            raise click.UsageError("--dir excludes --kubeconfig and --context")
        return function(*arguments, **rest)

    with_file = click.option(
        "--kubeconfig",
        type=UserPath(exists=True, dir_okay=False, path_type=Path),
        metavar="FILE",
        help="Use this kubeconfig's cluster.",
    )
    with_context = click.option(
        "--context", "kube_context", metavar="NAME", help="Use this context's cluster."
    )
    return directory(with_file(with_context(cast(Function, chosen))))


def replicas(scales: Iterable[str], taker: str) -> dict[str, int]:
    """Parse words such as `web=3`. `taker` is the option or the command that has got them."""
    found = {}
    for each in scales:
        if not (parts := re.fullmatch("(.+)=([0-9]{1,9})", each)):
            raise click.UsageError(f"{taker} takes NAME=N, but got {each!r}")
        found[parts[1]] = int(parts[2])
    return found


def is_remote() -> bool:
    options = click.get_current_context().params
    return bool(options["kubeconfig"] or options["kube_context"])


def session(project: str) -> ApiSession:
    """Return a session with the cluster, for a command that makes no release."""
    with fast_imports("deploy-session"):
        from podling.deploy.targets.api_session import ApiSession

    return ApiSession(_connection(), project)


def runner(project: str, seconds: float = 0.0) -> Runner:
    with fast_imports("deploy-targets"):
        from podling.deploy.runner import Runner
        from podling.deploy.targets.api_target import ApiTarget

    return Runner(ApiTarget(_connection(), project, say), seconds, say)


def _connection() -> Connection:
    """Return the connection to the cluster that the command's options name, or else the local one.

    $KUBECONFIG alone does not select a remote cluster.
    """
    context = click.get_current_context()
    if is_remote():
        with fast_imports("deploy-remote"):
            from podling.deploy.targets.remote_connection import RemoteConnection

        name = context.params["kube_context"] or ""
        return RemoteConnection(context.params["kubeconfig"], name, os.environ)
    with fast_imports("deploy-local"):
        from podling.deploy.targets.local_connection import LocalConnection

    return LocalConnection(context.obj)


@contextlib.contextmanager
def reported() -> Iterator[None]:
    """Turn the errors of a project's commands into messages."""
    with fast_imports("deploy-errors"):
        from podling.deploy.model import ProjectError
        from podling.deploy.rollouts.failure import DeployFailed

    try:
        yield
    except ProjectError as error:
        lines = "\n  ".join(map(one_line, error.args))
        start = f"there are {len(error.args)} problems:\n  " if len(error.args) > 1 else ""
        raise click.ClickException(start + lines) from None
    except DeployFailed as failure:
        _explain(failure)
        raise click.ClickException(one_line(f"{failure}; {failure.outcome}")) from None
    except OSError as error:
        raise click.ClickException(one_line(os_errors.describe(error))) from None
    except asyncio.CancelledError:
        raise click.Abort from None


def say(text: str) -> None:
    with contextlib.suppress(OSError):  # A closed terminal must not keep a deploy from going back.
        progress.say(one_line(text))


def _explain(failure: DeployFailed) -> None:
    for finding in failure.findings:
        for line in ("", *findings.paragraph(finding)):
            say(line)
    if failure.log:
        say("")
        say("From the failed pod's log:")
    for line in failure.log:
        say(f"  | {line}")
    for note in failure.notes:
        say("")
        say(f"note: {note}")
    if failure.remedy:
        say("")
        say(failure.remedy[0].upper() + failure.remedy[1:])
    say("")
