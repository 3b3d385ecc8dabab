"""The command `podling project status`."""

import json
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

import click

from podling.aiokit.text.terminal_text import one_line, printable
from podling.cli.shared import findings, releases, tables
from podling.cli.shared.options import output_format

if TYPE_CHECKING:
    from podling.deploy.releases.release import Entry
    from podling.deploy.status.report import Report, Service, Standing


@click.command()
@releases.cluster
@releases.project_name
@output_format
@click.option(
    "--check",
    is_flag=True,
    help="Exit with status 1 if something is wrong, or could not be checked (default: no check).",
)
@releases.reported()
def status(name: str, output: str, check: bool) -> None:
    """Show how a project is doing, and what is wrong with it.

    It shows the release, the services, the findings, the domains with their certificates, and the
    volumes with their copies and last backups. It says so if what runs is not the release.
    """
    from podling.deploy.status import report

    found = releases.session(name).connected(lambda client: report.read(client, name))
    if found is None:
        raise report.not_deployed(name)
    if output == "json":
        click.echo(json.dumps(_fields(name, found), indent=2))
    else:
        click.echo("\n".join(printable(" ".join(it.splitlines())) for it in _lines(name, found)))
    if check and (found.problems or found.not_checked):
        raise click.exceptions.Exit(1)


COMMANDS: tuple[click.Command, ...] = (status,)


def _fields(name: str, found: Report) -> dict[str, object]:
    import msgspec

    fields = msgspec.to_builtins(found)
    standing, release = fields.pop("standing"), found.standing.release
    return {
        "project": name,
        "release": release.number,
        "outcome": release.outcome,
        "state": found.standing.state,
        "differences": standing["differences"],
        "services": standing["services"],
        **fields,
        "problems": found.problems,
    }


def _lines(name: str, found: Report) -> Iterator[str]:
    yield from _release(name, found.standing)
    titles = "SERVICE", "STATE", "READY", "RESTARTS", "NODES"
    yield from _table(titles, [*map(_service, found.standing.services)])
    domains = [(it.name, it.service, it.issuer, it.expires) for it in found.domains]
    yield from _table(("DOMAIN", "SERVICE", "ISSUER", "EXPIRES"), domains)
    yield from (f"{each.name}: {each.note}" for each in found.domains if each.note)
    volumes = [
        (it.name, it.place, it.copy, it.last_backup, it.last_project_backup) for it in found.volumes
    ]
    yield from _table(("VOLUME", "PLACE", "COPY", "CLUSTER BACKUP", "PROJECT BACKUP"), volumes)
    yield from filter(None, [found.data_safety])
    yield from (note for each in found.volumes for note in each.notes)
    set_aside = [(each.name, each.volume, each.until) for each in found.set_aside]
    yield from _table(("FORMER VOLUME OF", "VOLUME", "SET ASIDE UNTIL"), set_aside)
    for finding in found.findings:
        yield from ("", *findings.paragraph(finding))
    yield from ("", *found.not_checked, *found.problems)
    if not found.problems:
        yield "nothing was found in the rest" if found.not_checked else "nothing is wrong"


def _release(name: str, standing: Standing) -> Iterator[str]:
    release, newest = standing.release, standing.history[-1]
    yield f"{name}: {standing.state}"
    yield _described(release)
    if newest.number > release.number:
        yield _described(newest)
    if standing.differences:
        yield from ("", f"What runs is not release {release.number}:")
        yield from (f"  | {each}" for each in standing.differences)
        yield (
            "  Unless a deploy is under way, deploy again, or restore the release: "
            f"podling project rollback {name} {release.number}"
        )


def _described(entry: Entry) -> str:
    summary = entry.summary
    author, commit = summary.author, summary.commit[:8]
    origin = summary.action, summary.time, author and f"by {author}", commit and f"commit {commit}"
    ending = f"{entry.outcome}: {entry.reason}" if entry.reason else entry.outcome
    return f"release {entry.number} ({', '.join(filter(None, origin))}): {ending}"


def _service(service: Service) -> tuple[str, ...]:
    ready = f"{service.ready}/{service.replicas}" if service.kind == "Deployment" else ""
    return service.name, service.state, ready, str(service.restarts), ", ".join(service.nodes)


def _table(titles: Sequence[str], rows: Sequence[Sequence[str]]) -> list[str]:
    cells = [[one_line(each) or "-" for each in row] for row in rows]
    return ["", *tables.aligned([titles, *cells])] if rows else []
