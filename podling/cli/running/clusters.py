"""The command `podling clusters`."""

import dataclasses
import json

import click

from podling.cli.shared import tables
from podling.cli.shared.options import directory, output_format
from podling.cli.shared.progress import say
from podling.cluster.layout import Layout
from podling.launcher import cluster_list


@click.command()
@directory
@output_format
@click.pass_obj
def clusters(layout: Layout, output: str) -> None:
    """List your clusters on this machine.

    These are the ones that you have started in any --dir, and those of `podling kind`. A star marks
    the one that other commands use. The state tells only whether its processes run; for its health,
    use `podling status --dir DIRECTORY`.
    """
    found = cluster_list.find(layout)
    if output == "json":
        click.echo(json.dumps([dataclasses.asdict(each) for each in found], indent=2))
        return
    if not found:
        say("you have no cluster; make one with: podling up")
        return
    rows = [("CURRENT", "NAME", "STATE", "REPLICAS", "NODES", "DIRECTORY")]
    for each in found:
        replicas, nodes = ("-" if n is None else str(n) for n in (each.replicas, each.nodes))
        rows.append(("*" * each.current, each.name, each.state, replicas, nodes, each.directory))
    click.echo("\n".join(tables.aligned(rows)))
    for each in found:
        if each.note:
            say(f"{each.name}: {each.note}")
