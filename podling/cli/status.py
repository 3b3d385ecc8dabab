"""`podling status`: who runs, who leads."""

import json
from collections.abc import Sequence

import click

from podling.cli.options import directory
from podling.launcher.cluster_file import HOLLOW_NODES
from podling.launcher.errors import LauncherError
from podling.launcher.layout import Layout
from podling.launcher.status import ClusterStatus, observe


@click.command()
@directory
@click.option("-o", "--output", type=click.Choice(["text", "json"]), default="text")
@click.pass_obj
def status(layout: Layout, output: str) -> None:
    """Show each replica's role, term and indexes, each node, and each process with its pid."""
    try:
        seen = observe(layout)
    except LauncherError as error:
        raise click.ClickException(str(error)) from None
    click.echo(json.dumps(seen.to_json(), indent=2) if output == "json" else _text(seen))


def _text(seen: ClusterStatus) -> str:
    replicas: list[tuple[str, ...]] = [
        ("REPLICA", "ROLE", "TERM", "COMMIT", "APPLIED", "PID", "STORE")
    ]
    for replica in seen.replicas:
        numbers = (replica.term, replica.commit_index, replica.applied_index)
        facts = (*numbers, replica.pid, replica.store_pid)
        told = ("-" if fact is None else str(fact) for fact in facts)
        replicas.append((replica.name, replica.role, *told))
    nodes = [("NODE", "READY", "ADDRESS", "PID", "SHIM")]
    for node in seen.nodes:
        pid, shim = (str(number or "-") for number in (node.pid, node.shim_pid))
        nodes.append((node.name, node.ready, node.address, pid, shim))
    if hollow := seen.hollow_nodes:
        ready = f"{hollow.ready}/{hollow.count}"
        nodes.append((HOLLOW_NODES, ready, "-", str(hollow.pid or "-"), "-"))
    title = f"cluster in {seen.directory}, API at {seen.api_url}"
    return "\n".join([title, "", *_aligned(replicas), "", *_aligned(nodes)])


def _aligned(rows: Sequence[Sequence[str]]) -> list[str]:
    widths = [max(len(cell) for cell in column) + 3 for column in zip(*rows, strict=True)]
    return [
        "".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
        for row in rows
    ]
