"""The commands of `podling volume` for the deleted volumes of projects."""

import click

from podling.cli.shared import releases
from podling.cli.shared.value_types import Timeout


def _split(_: click.Context, __: click.Parameter, text: str) -> tuple[str, str]:
    from podling.deploy import model

    project, _slash, claim = text.partition("/")
    if not (model.is_name(project) and claim):
        raise click.BadParameter("name the claim with its project, such as shop/data")
    return project, claim


_claim = click.argument("claim", metavar="PROJECT/CLAIM", callback=_split)
_volume = click.option(
    "--volume",
    default="",
    metavar="NAME",
    help="Choose among several deleted volumes of the claim (default: its only one).",
)


@click.command()
@releases.cluster
@_claim
@_volume
@click.option(
    "--timeout",
    type=Timeout(),
    default="3m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the claim's pods to stop.",
)
@releases.reported()
def undelete(claim: tuple[str, str], volume: str, timeout: float) -> None:
    """Bring back a project's volume whose claim was deleted.

    Such a volume is set aside for a week. The claim's pods are replaced, and if it has got a new
    volume meanwhile, that one is set aside instead.
    """
    from podling.deploy.deleted_volumes import DeletedVolumes

    project, name = claim
    releases.session(project).connected(
        lambda client: DeletedVolumes(client, project, releases.say).undelete(name, volume, timeout)
    )
    click.echo(f"{project}/{name} has its data again")


@click.command()
@releases.cluster
@_claim
@_volume
@releases.reported()
def discard(claim: tuple[str, str], volume: str) -> None:
    """Erase a project's deleted volume now, to free its disk space."""
    from podling.deploy.deleted_volumes import DeletedVolumes

    project, name = claim
    releases.session(project).connected(
        lambda client: DeletedVolumes(client, project, releases.say).discard(name, volume)
    )
    click.echo(f"the deleted volume of {project}/{name} is discarded")
