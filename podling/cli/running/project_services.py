"""The commands of `podling project` that scale and restart services, and forward their ports."""

import asyncio
import contextlib
import json
import re
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

import click

from podling.cli.shared import releases
from podling.cli.shared.options import output_format

if TYPE_CHECKING:
    from podling.kube.client.client import Client

PORT_MAX = 65535


@click.command()
@releases.cluster
@releases.project_name
@click.argument("counts", metavar="SERVICE=N...", nargs=-1, required=True)
@releases.timeout
@output_format
@releases.reported()
def scale(name: str, counts: Sequence[str], timeout: float, output: str) -> None:
    """Change the number of replicas of services.

    The command waits until they are ready. Later deploys keep the number, unless the compose file
    or --scale gives one.
    """
    from podling.deploy.rollouts import adjustments

    wanted = releases.replicas(counts, "scale")
    runner = releases.runner(name, timeout)
    _report(name, runner.adjust(name, lambda live, _: adjustments.scale(live, wanted)), output)


@click.command()
@releases.cluster
@releases.project_name
@click.argument("services", metavar="SERVICE...", nargs=-1, required=True)
@releases.timeout
@output_format
@releases.reported()
def restart(name: str, services: Sequence[str], timeout: float, output: str) -> None:
    """Replace the pods of services, as a deploy would.

    The command waits until the new pods are ready. It makes no release, and runs no migration.
    """
    from podling.deploy.rollouts import adjustments

    runner = releases.runner(name, timeout)
    counts = runner.adjust(name, lambda live, time: adjustments.restart(live, services, time))
    _report(name, counts, output)


def _report(name: str, counts: Mapping[str, int], output: str) -> None:
    if output == "json":
        click.echo(json.dumps({"project": name, "replicas": counts}, indent=2))
    else:
        click.echo(f"{name} runs {' '.join(f'{each}={count}' for each, count in counts.items())}")


def _ports(_: click.Context, __: click.Parameter, text: str | None) -> tuple[int | None, int]:
    if text is None:
        return None, 0
    found = re.fullmatch("(?:([0-9]{1,5}):)?([1-9][0-9]{0,4})", text)
    if not found or any(int(each) > PORT_MAX for each in found.groups("0")):
        raise click.BadParameter(f"write 5432 or 15432:5432, with ports up to {PORT_MAX}")
    return int(found[1]) if found[1] else None, int(found[2])


@click.command("port-forward")
@releases.cluster
@releases.project_name
@click.argument("service")
@click.argument("ports", metavar="[[LOCAL:]PORT]", required=False, callback=_ports)
@output_format
@releases.reported()
def port_forward(name: str, service: str, ports: tuple[int | None, int], output: str) -> None:
    """Reach a service at a port of this machine, until Ctrl-C.

    PORT is by default the service's main port. LOCAL is by default the same number if that is free,
    or else any port. Each connection goes to a pod that is ready at that time.
    """
    from podling.deploy.port_forward import PortForward

    async def forward(client: Client) -> None:
        forwarder = PortForward(client, name, releases.say)
        await forwarder.choose(service, ports[1])
        with forwarder.listen(ports[0]) as listener, contextlib.suppress(asyncio.CancelledError):
            address, port = listener.getsockname()
            to = {"project": name, "service": forwarder.service, "targetPort": forwarder.port}
            text = f"forwarding {address}:{port} to {forwarder.service}:{forwarder.port}"
            fields = {"address": address, "port": port, **to}
            click.echo(json.dumps(fields) if output == "json" else text)
            await forwarder.serve(listener)

    releases.session(name).connected(forward)


COMMANDS = scale, restart, port_forward
