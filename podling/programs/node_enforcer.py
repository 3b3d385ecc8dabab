"""Assembles the enforcement of NetworkPolicies on a node; see `node_policies`."""

from collections.abc import Callable
from ipaddress import IPv4Network
from typing import NoReturn

from podling.cluster.policy_topology import topology
from podling.node.network.packet_filter import NodeFilter
from podling.programs.policy_context import PolicyContext
from podling.proxy.policy.enforcer import Enforcer, EnforcerContext


class NodeEnforcer:
    """An `Enforcer`, and the packet filter that it drives."""

    def __init__(self, context: PolicyContext) -> None:
        layout, cluster, name = context.layout, context.cluster, context.node.name
        # A pod without a namespace on another machine is protected only by its callers' routers.
        called = IPv4Network(cluster.pod_network) if cluster.machine else None
        pipe = layout.root / layout.socket(name).with_suffix(".denials")
        self._filter = NodeFilter(context.network, layout.shim_state(name), pipe, called)
        self.enforcer = Enforcer(
            EnforcerContext(
                topology(cluster),
                context.informers,
                context.directory,
                context.events.named("network-policy"),
                self._filter,
            )
        )

    async def run(self, in_force: Callable[[], None]) -> NoReturn:
        with self._filter.opened(self.enforcer.report):
            await self.enforcer.run(in_force)
