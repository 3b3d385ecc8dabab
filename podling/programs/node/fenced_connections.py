"""Resets a node's connections to a fenced pod, in each way that they can take.

Whoever may annotate a Service can name any address. So this touches only what the proxy relays for
that Service, and the connections of the pods in its namespace.
"""

import logging
from collections.abc import Sequence
from contextlib import closing, suppress

from podling.kube.objects import meta
from podling.node.network.kernel import connections
from podling.node.network.kernel.namespaces import Namespace
from podling.node.network.peers.links import Links
from podling.node.runtime.cri.pod_table import PodTable
from podling.node.runtime.cri.records import SandboxRecord
from podling.proxy.services.balancer import Balancer
from podling.proxy.services.fences import Fence
from podling.traffic.relay.relays import Relays

log = logging.getLogger(__name__)


class FencedConnections:
    def __init__(
        self,
        pods: PodTable,
        relays: Sequence[Relays],
        links: Links | None,
        *,
        is_private: bool,
        has_kernel_services: bool,
    ) -> None:
        self._pods = pods
        self._relays = relays
        self._links = links
        self._is_private = is_private
        self._has_kernel_services = has_kernel_services
        self._has_warned = False

    def reset(self, fence: Fence) -> None:
        self._reset_relayed(fence)
        namespace = meta.split_key(fence.service)[0]
        callers = [
            each
            for each in self._pods.sandboxes()
            if each.config.metadata.namespace == namespace and not each.host_network
        ]
        if self._links is not None:
            self._links.reset({one for each in callers for one in each.addresses}, fence.address)
        if self._is_private:
            self._abort_sockets(fence, callers)

    def _reset_relayed(self, fence: Fence) -> None:
        for connection in [one for each in self._relays for one in each.connections]:
            balancer = connection.destinations
            is_own = isinstance(balancer, Balancer) and balancer.route.service == fence.service
            if is_own and connection.endpoint[0] == fence.address:
                connection.end(False)

    def _abort_sockets(self, fence: Fence, callers: Sequence[SandboxRecord]) -> None:
        called = {fence.address, *(fence.cluster_ips if self._has_kernel_services else ())}
        bare = {one for each in callers if not each.has_network_namespace for one in each.addresses}
        try:
            if bare:
                connections.abort(bare, {fence.address})
            for sandbox in (each for each in callers if each.has_network_namespace):
                if (pid := self._process_of(sandbox)) is not None:
                    with (
                        suppress(FileNotFoundError, ProcessLookupError),  # It has just ended.
                        closing(Namespace.open(f"/proc/{pid}/ns/net")) as own,
                        own.entered(),
                    ):
                        connections.abort(sandbox.addresses, called)
        except OSError as error:
            if not self._has_warned:
                log.warning("pods keep their connections to %s: %s", fence.address, error)
            self._has_warned = True

    def _process_of(self, sandbox: SandboxRecord) -> int | None:
        processes = (self._pods.process(each.id) for each in self._pods.containers(sandbox.id))
        return next((each.pid for each in processes if each and not each.finished_at), None)
