"""The command `podling network`."""

import json

import click

from podling.cli.shared.options import directory, output_format
from podling.cli.shared.progress import say
from podling.cluster.config import optional_parts
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.operate import network_explain


@click.group()
def network() -> None:
    """Find out what NetworkPolicies allow."""


@network.command()
@directory
@click.argument("source")
@click.argument("destination", metavar="DESTINATION:PORT")
@click.option(
    "-n",
    "--namespace",
    default="default",
    show_default=True,
    metavar="NAME",
    help="Namespace of the pods and Services that are named without one.",
)
@click.option(
    "--protocol",
    type=click.Choice(["tcp", "udp", "sctp"], case_sensitive=False),
    default="tcp",
    show_default=True,
    help="Protocol of the connection.",
)
@output_format
@click.pass_obj
def explain(
    layout: Layout, source: str, destination: str, namespace: str, protocol: str, output: str
) -> None:
    """Say whether NetworkPolicies allow a connection, and why.

    SOURCE is a pod, as NAME or NAMESPACE/NAME, or an IP address. DESTINATION is a pod, a Service or
    an IP address; write service/NAME if a pod has the same name. As in kubectl, deploy/NAME,
    sts/NAME, ds/NAME and job/NAME stand for one of their pods. PORT is a number or a name. The exit
    status is 1 if the connection is denied.
    """
    cluster = cluster_file.load(layout.cluster_file)
    snapshot = network_explain.read_cluster(layout, cluster)
    found = snapshot.explain(source, destination, protocol.upper(), namespace)
    enforced = optional_parts.NETWORK_POLICY not in optional_parts.parse(cluster.disable)
    if output == "json":
        click.echo(json.dumps(found.to_json() | {"enforced": enforced}, indent=2))
    else:
        click.echo("\n".join(found.lines()))
    if not enforced:
        say("warning: this cluster enforces no NetworkPolicies (--disable network-policy)")
    if not found.allowed:
        raise SystemExit(1)
