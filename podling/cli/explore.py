"""The command `podling explore`, which finds an operator's bugs by trying faults."""

import contextlib
import dataclasses
import json
import shlex
import signal
import sys
import traceback
from pathlib import Path
from typing import Any

import click

from podling.aiokit.clock import system_wall_clock
from podling.cli import progress
from podling.cli.options import duration, output_format
from podling.cli.value_types import UserPath
from podling.cluster import waiting
from podling.cluster.errors import LauncherError
from podling.explore import formats, scenario
from podling.explore.errors import ExploreError
from podling.explore.explorer import Explorer
from podling.testing.clusters import Clusters

_REPLACED = ("--only", "--patience", "--junit")
"""The options that the command which repeats a finding leaves out."""


@click.command(context_settings={"allow_interspersed_args": False})
@click.option(
    "-f",
    "--file",
    type=UserPath(path_type=Path),
    metavar="FILE",
    help="Scenario file. Options replace its values, and --ignore and --env add to them.",
)
@click.option(
    "--setup",
    multiple=True,
    metavar="COMMAND",
    help="Shell command that runs once before the operator starts, to install CRDs and RBAC. "
    "Repeatable.",
)
@click.option(
    "--step",
    "steps",
    multiple=True,
    metavar="COMMAND",
    help="Shell command that the operator is to react to. Repeatable; steps run in order.",
)
@click.option(
    "--ignore",
    multiple=True,
    metavar="KIND[/NAME][:FIELD]",
    help="Objects or fields that are not compared; * matches any text. Repeatable.",
)
@click.option(
    "--env", multiple=True, metavar="NAME=VALUE", help="Variable for the operator. Repeatable."
)
@click.option(
    "--service-account",
    metavar="NAMESPACE/NAME",
    help="Run the operator with this ServiceAccount's rights (default: a user with all rights).",
)
@click.option(
    "--webhook-port",
    metavar="PORT",
    help="Send the calls of webhooks to the operator at this port, a number or {port}.",
)
@click.option(
    "--only",
    multiple=True,
    metavar="SCHEDULE",
    help="Try only the schedules with this ID or pattern, such as '*:crash:*'. Repeatable.",
)
@click.option("--parallel", type=int, metavar="N", help="Most runs at a time (default: 16).")
@click.option(
    "--budget",
    type=duration,
    metavar="DURATION",
    help="Time limit, which only the repeats of findings may exceed (default: 10m).",
)
@click.option(
    "--settle",
    type=duration,
    metavar="DURATION",
    help="Time without a change after which a step without faults is over (default: 3s).",
)
@click.option(
    "--patience",
    type=duration,
    metavar="DURATION",
    help="Time without a change after which a wrong state is final (default: 10s to 90s, "
    "depending on how long the operator backs off).",
)
@click.option(
    "--timeout",
    type=duration,
    metavar="DURATION",
    help="Time limit for the operator's start, and for each step without faults. Time "
    "in which they compute counts a tenth (default: 1m).",
)
@click.option("--kubernetes-version", metavar="VERSION", help="Version (default: the newest).")
@click.option(
    "--timelines",
    type=UserPath(path_type=Path, file_okay=False),
    metavar="DIRECTORY",
    help="Directory for the findings' timelines and logs (default: a new temporary one).",
)
@click.option(
    "--junit",
    type=UserPath(path_type=Path, dir_okay=False),
    metavar="FILE",
    help="Also write the results as JUnit XML.",
)
@output_format
@click.argument("operator", nargs=-1, type=click.UNPROCESSED)
def explore(
    file: Path | None,
    kubernetes_version: str | None,
    timelines: Path | None,
    junit: Path | None,
    output: str,
    **options: Any,
) -> None:
    """Find an operator's bugs by trying a fault at each of its writes.

    OPERATOR is the command that starts it, after `--`. In it, {port} stands for a free port. The
    steps run first without faults, and then once for each fault, always in a new in-memory cluster.
    After each step, the cluster must come to rest in the state that it had without the fault.

    The exit status is 0 for no findings, 1 for findings, and 2 if the operator could not be judged.
    """
    try:
        explorer = Explorer(_scenario(file, options), timelines, _repeat, system_wall_clock)
        if junit:
            junit.touch()
        if timelines:
            timelines.mkdir(parents=True, exist_ok=True)
    except (ExploreError, OSError) as error:
        raise click.UsageError(str(error)) from None
    report = explorer.report
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, signal.default_int_handler)
    try:
        with _showing(explorer), contextlib.closing(Clusters()) as clusters:
            explorer.explore(clusters.in_memory(kubernetes_version=kubernetes_version))
    except KeyboardInterrupt:
        report.error = f"interrupted while {explorer.progress}"
    except (LauncherError, ValueError, OSError) as error:
        report.error = report.scenario.secrecy.hide(str(error))
    except Exception:  # noqa: BLE001 - Python's own status, 1, would claim findings
        report.error = report.scenario.secrecy.output(traceback.format_exc())
    is_json = output == "json"
    text = json.dumps(formats.as_json(report), indent=2) if is_json else formats.as_text(report)
    try:
        try:
            if junit:
                junit.write_bytes(formats.as_junit(report))
        finally:
            click.echo(text)
    except OSError as error:
        click.echo(f"Error: cannot write the results: {error}", err=True)
        sys.exit(2)
    sys.exit(report.status)


def _scenario(file: Path | None, options: dict[str, Any]) -> scenario.Scenario:
    base = scenario.load(file) if file else scenario.Scenario()
    given = {name: value for name, value in options.items() if value not in (None, ())}
    if wrong := [each for each in options["env"] if "=" not in each[1:]]:
        raise ExploreError(f"--env takes NAME=VALUE, but got {wrong[0]!r}")
    given["env"] = {**base.env, **dict(each.split("=", 1) for each in options["env"])}
    given["ignore"] = [*base.ignore, *options["ignore"]]
    chosen = dataclasses.replace(base, **given)
    if not chosen.operator or not chosen.steps:
        raise ExploreError("give at least one --step, and the operator's command after `--`")
    return chosen


def _showing(explorer: Explorer) -> contextlib.AbstractContextManager[None]:
    if sys.stderr.isatty():
        return progress.progress(lambda: explorer.progress)
    return waiting.reported(
        lambda: explorer.progress, lambda text: progress.say(text.removeprefix("waiting for "))
    )


def _repeat(schedule: str, patience: float) -> str:
    """Return this command with only one schedule."""
    words = sys.argv[sys.argv.index("explore") + 1 :]
    kept: list[str] = []
    while words and words[0].startswith("-") and words[0] != "--":
        length = 1 if "=" in words[0] or (words[0][1] != "-" and words[0][2:]) else 2
        if words[0].partition("=")[0] not in _REPLACED:
            kept += words[:length]
        words = words[length:]
    added = ["--only", schedule, f"--patience={round(patience, 1):g}s"]
    return shlex.join(["podling", "explore", *kept, *added, *words])
