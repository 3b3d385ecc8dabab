"""TLS towards the cluster's API servers, as one of its identities."""

import ssl
from dataclasses import replace

from podling.cluster import roster
from podling.cluster.cluster_file import Cluster, ReplicaEntry
from podling.cluster.layout import Layout
from podling.kube.client.http_transport import HttpTransport, HttpTransportConfig


def client_context(layout: Layout, identity: str) -> ssl.SSLContext:
    """Trusts the cluster's authority, and shows the certificate of `identity`."""
    context = ssl.create_default_context(cafile=layout.certificate("ca"))
    context.load_cert_chain(layout.certificate(identity), layout.key(identity))
    return context


def replicas_transport(
    layout: Layout,
    cluster: Cluster,
    identity: str,
    first: int = 0,
    config: HttpTransportConfig | None = None,
) -> HttpTransport:
    """To whichever replica answers, each at its own address."""
    endpoints = [each.api_url for each in api_servers(layout, cluster, first)]
    return HttpTransport(endpoints, client_context(layout, identity), config)


def api_servers(layout: Layout, cluster: Cluster, first: int) -> list[ReplicaEntry]:
    """In the order in which to try them.

    Numbered clients (`first`) begin at different replicas, so that each has its share of them.
    Among several machines all begin at the forwarder, which also knows replicas that join later.
    """
    replicas = roster.all_replicas(layout, cluster)
    if cluster.machine is not None:
        return [replace(replicas[0], address=cluster.api_address), *replicas]
    start = first % len(replicas)
    return [*replicas[start:], *replicas[:start]]
