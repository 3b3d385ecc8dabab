"""Waits until this machine serves its Ingresses, a moment after its nodes are Ready."""

import socket
from collections.abc import Callable
from http import HTTPStatus
from typing import Final

from podling.aiokit.tls.tls_contexts import mutual_context
from podling.cluster.clients.api_client import ApiProbe, ProbeError, ProbeSession
from podling.cluster.config import optional_parts
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.cluster.waiting import Deadline, WaitTimeout, no_message
from podling.diagnosis.missing_classes import class_of
from podling.kube import kinds
from podling.proxy.ingress import classes, names

SECONDS: Final = 15.0
"""The longest wait. A port that cannot be opened must not keep a cluster from starting."""


def wait(
    layout: Layout,
    cluster: Cluster,
    session: ProbeSession,
    say: Callable[[str], None],
    seconds: float,
) -> None:
    """`session` is open already, so a cluster that has never had an Ingress costs one request."""
    if not cluster.nodes or optional_parts.INGRESS in optional_parts.parse(cluster.disable):
        return
    if not _has_ingress(layout, cluster, session):
        return
    port = cluster.local_ingress_ports[0]
    try:
        Deadline(min(seconds, SECONDS)).wait_for(lambda: _accepts(port), no_message)
    except WaitTimeout:
        say(f"Ingresses are not served on port {port} yet; see: podling status")


def _has_ingress(layout: Layout, cluster: Cluster, session: ProbeSession) -> bool:
    api, node = (cluster.api_address, cluster.api_port), cluster.nodes[0].name
    try:
        session.get(*api, kinds.SERVICE.path(names.ENTRANCE_NAMESPACE, names.ENTRANCE_NAME))
    except ProbeError as error:
        if error.status != HTTPStatus.FORBIDDEN:
            return False
    # On a machine without a replica, only the node may read these.
    tls = mutual_context(layout.certificate(node), layout.key(node), layout.certificate("ca"))
    try:
        with ApiProbe(tls).session(SECONDS) as as_node:
            served = classes.served(as_node.get_json(*api, kinds.INGRESS_CLASS.path())["items"])
            ingresses = as_node.get_json(*api, kinds.INGRESS.path())["items"]
    except ProbeError:
        return False
    return any(class_of(each) in served for each in ingresses)


def _accepts(port: int) -> bool:
    with socket.socket() as client:
        client.settimeout(1)
        return client.connect_ex(("127.0.0.1", port)) == 0
