"""The command `podling project`, which manages the projects that `podling deploy` has deployed."""

import json
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING

import click

from podling.aiokit.text.terminal_text import one_line
from podling.cli.running import project_backups, project_logs, project_services, project_status
from podling.cli.shared import releases, tables
from podling.cli.shared.options import output_format

if TYPE_CHECKING:
    from podling.deploy.releases.release import Entry


_MODULES = project_status, project_logs, project_services, project_backups


@click.group(commands=[each for module in _MODULES for each in module.COMMANDS])
def project() -> None:
    """Inspect and operate deployed projects."""


@project.command("list")
@releases.cluster
@output_format
@releases.reported()
def list_projects(output: str) -> None:
    """List the projects, each with its current release."""
    from podling.deploy import overview

    session = releases.session("")
    found = session.connected(lambda client: overview.projects(client, session.namespace))
    if output == "json":
        rows = [{"project": it.name, "state": it.state, **_fields(it.release)} for it in found]
        click.echo(json.dumps(rows, indent=2))
    elif found:
        cells = [(it.name, str(it.release.number), it.state, *_cells(it.release)) for it in found]
        _print([("PROJECT", "RELEASE", "STATE", "TIME", "COMMIT", "BY"), *cells])
    else:
        releases.say("nothing is deployed; deploy a folder with: podling deploy DIR")


@project.command()
@releases.cluster
@releases.project_name
@output_format
@releases.reported()
def history(name: str, output: str) -> None:
    """List a project's last ten releases, and how each has ended."""
    from podling.deploy import overview

    found = releases.session(name).connected(lambda client: overview.releases(client, name))
    current = overview.current(found)
    if output == "json":
        click.echo(json.dumps([_fields(it) | {"current": it is current} for it in found], indent=2))
        return
    rows = [("RELEASE", "ACTION", "TIME", "COMMIT", "BY", "OUTCOME")]
    for each in found:
        outcome = each.outcome
        if each is current:
            outcome += ", current"
        if each.reason:
            outcome += f": {each.reason}"
        rows.append((str(each.number), each.summary.action, *_cells(each), outcome))
    _print(rows)


@project.command()
@releases.cluster
@releases.project_name
@click.argument("number", metavar="[N]", type=int, required=False)
@click.option(
    "--downgrade",
    multiple=True,
    metavar="SERVICE",
    help="Also roll back this service's image, although it writes to a volume. Repeatable.",
)
@releases.timeout
@releases.reported()
def rollback(name: str, number: int | None, downgrade: Sequence[str], timeout: float) -> None:
    """Restore the code and variables of an earlier release.

    N is the release's number, and by default the last that succeeded before the current one. All
    services go back together. Data is left alone, and no migration runs.
    """
    from podling.deploy import model

    services = [*map(model.service_name, downgrade)]
    made = releases.runner(name, timeout).release(
        name, lambda drafts: drafts.rollback(number, services), accepts_new_answers=True
    )
    how = "nothing has changed" if made.number == number else made.summary.action
    click.echo(f"{name} runs release {made.number} ({how})")


@project.command()
@releases.cluster
@releases.project_name
@click.argument("assignments", metavar="[KEY=VALUE]...", nargs=-1)
@click.option("--unset", multiple=True, metavar="KEY", help="Remove this variable. Repeatable.")
@releases.accept_new_answer
@releases.timeout
@releases.reported()
def env(
    name: str,
    assignments: Sequence[str],
    unset: Sequence[str],
    accept_new_answer: bool,
    timeout: float,
) -> None:
    """Set variables in a new release, or list their names.

    These variables override those of .env and of the shell, also in later deploys.
    """
    from podling.deploy.releases.history import History

    if not all("=" in each for each in assignments):
        raise click.UsageError("write each variable as KEY=VALUE")
    values = dict(each.split("=", 1) for each in assignments)
    if both := sorted(values.keys() & set(unset)):
        raise click.UsageError(f"{both[0]} is both set and unset")
    runner = releases.runner(name, timeout)
    if values or unset:
        made = runner.release(
            name, lambda drafts: drafts.env(values, unset), accepts_new_answers=accept_new_answer
        )
        down = f"{name} is down; its next deploy gets these variables, but a rollback does not"
        click.echo(f"{name} runs release {made.number}" if made.objects else down)
    else:
        sources = History(runner.look(name)).need_current().settings.sources()
        _print([("NAME", "FROM"), *sorted(sources.items())])


@project.command(cls=releases.WithCommand)
@releases.cluster
@releases.project_name
@click.argument("service", metavar="[SERVICE]", nargs=-1)
@releases.timeout
@click.pass_context
@releases.reported()
def run(context: click.Context, name: str, service: Sequence[str], timeout: float) -> None:
    """Run COMMAND in a new pod of a service.

    The pod has the current release's code, variables and volumes, and gets no traffic. SERVICE is
    by default `web`, or else the only service, or the only one with packed code. The exit status is
    the command's.

    \b
    podling project run shop -- python manage.py shell
    podling project run shop worker -- ./import <orders.csv
    """
    if not (command := context.meta[releases.COMMAND]) or len(service) > 1:
        raise click.UsageError("give at most one service, and the command after --")
    sys.exit(releases.runner(name, timeout).one_off(name, "".join(service), command))


def _cells(entry: Entry) -> tuple[str, str, str]:
    summary = entry.summary
    commit = summary.commit[:8]
    if summary.is_modified:
        commit += " (modified)"
    return summary.time, commit or "-", summary.author or "-"


def _fields(entry: Entry) -> dict[str, object]:
    summary = entry.summary
    return {
        "release": entry.number,
        "action": summary.action,
        "outcome": entry.outcome,
        "reason": entry.reason,
        "time": summary.time,
        "author": summary.author,
        "commit": summary.commit,
        "modified": summary.is_modified,
        "origin": str(summary.origin or ""),
        "images": summary.images,
    }


def _print(rows: Sequence[Sequence[str]]) -> None:
    click.echo("\n".join(tables.aligned([[*map(one_line, row)] for row in rows])))
