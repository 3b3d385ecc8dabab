"""The command `podling doctor`."""

import dataclasses
import json

import click

from podling.aiokit.system import ids
from podling.cli.shared.options import directory, output_format
from podling.cluster.layout import Layout
from podling.node.images import references
from podling.operate.doctor import examine


def _checked_image(_context: click.Context, _option: click.Parameter, name: str) -> str:
    try:
        references.parse(name)
    except references.InvalidReference as error:
        raise click.BadParameter(str(error)) from None
    return name


@click.command()
@directory
@output_format
@click.option(
    "--image",
    default="busybox",
    show_default=True,
    metavar="NAME",
    callback=_checked_image,
    help="Image whose registry, or its mirror, is contacted. Nothing is downloaded.",
)
@click.pass_obj
def doctor(layout: Layout, output: str, image: str) -> None:
    """Show what works on this machine, and how to enable the rest.

    This checks the isolation level, cgroups, low ports, the pod network, disk space, registry
    access, kubectl, CEL, user IDs, the pods' own ports, DNS, NetworkPolicies and network cuts. It
    needs no cluster, and a cluster starts even if features are limited.
    """
    findings = examine(layout, image, ids.system_rng())
    if output == "json":
        click.echo(json.dumps({"checks": list(map(dataclasses.asdict, findings))}, indent=2))
        return
    for each in findings:
        state = click.style("ok     ", fg="green") if each.ok else click.style("limited", "yellow")
        click.echo(f"{each.check:<10} {state}  {each.summary}")
        if each.remedy:
            click.echo(f"{'':<20}hint: {each.remedy}")
