"""Tries the paths between a running cluster's pods and this machine, which a firewall may cut."""

import contextlib
import errno
from dataclasses import dataclass
from ipaddress import IPv4Network

from podling.cluster.layout import Layout
from podling.cluster.network.cluster_network import router_folder
from podling.cluster.state.cluster_file import Cluster
from podling.node.network import preflight, shared_router
from podling.node.network.firewall_advice import FORWARD, INPUT, OUTPUT, Blockage


@dataclass(frozen=True, slots=True)
class PodPaths:
    """The result of a trial. It is empty if packets pass, or meet no firewall."""

    blockage: Blockage | None = None
    not_checked: str = ""
    """A sentence that says why the paths could not be tried."""
    is_down: bool = False

    @property
    def problem(self) -> str:
        return str(self.blockage or "")


def observe(layout: Layout, cluster: Cluster) -> PodPaths:
    """Send test packets, if the pods' packets pass the machine's firewall. This may block."""
    if not cluster.has_private_network or cluster.rootless_network or not cluster.nodes:
        return PodPaths()
    try:
        router = shared_router.borrow(IPv4Network(cluster.network), router_folder(layout))
        if router is None:
            return PodPaths(is_down=True)
        with contextlib.closing(router):
            router.repair()  # A node is about to do so, and a lost route is no firewall's fault.
            return PodPaths(preflight.find_blockage(router))
    except OSError as error:
        if error.errno == errno.ENODEV:
            remedy = "run `podling down` and `podling up`"
            return PodPaths(Blockage((INPUT, OUTPUT, FORWARD), "the pods' link is gone", remedy))
        hint = "; that takes the privileges of root" if isinstance(error, PermissionError) else ""
        return PodPaths(not_checked=f"the pods' paths were not checked ({error.strerror}){hint}")
