"""Decides which of the machine's own servers the pod of a project's user may call.

The shim enforces that for a pod without a network namespace, and nftables for one that has one.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from podling.node import container_notes
from podling.node.runtime.cri.records import SandboxRecord
from podling.node.runtime.shim.protocol import MachineAccess

_DNS_PORT = 53


def is_limited(sandbox: SandboxRecord) -> bool:
    notes = sandbox.config.annotations
    return container_notes.CONFINED in notes and container_notes.LIMITED in notes


@dataclass(frozen=True, slots=True)
class Machine:
    """What the runtime must know of its machine's network."""

    entrances: Sequence[tuple[str, int]] = ()
    """The networks and ports at which it serves Ingresses, which every pod may call."""
    outer_addresses: Callable[[], Collection[str]] = tuple
    """Returns its addresses, if the node runs in a network namespace that lacks them."""

    def access_of(self, sandbox: SandboxRecord) -> MachineAccess | None:
        """Return what a pod may call, or None if it is not limited."""
        if not is_limited(sandbox):
            return None
        allowed = sandbox.config.annotations.get(container_notes.MACHINE_PORTS, "")
        if allowed == container_notes.ALL_PORTS:
            return MachineAccess(is_open=True)
        ports = [int(each) for each in allowed.split(",") if each.isdecimal()]
        everywhere = [(network, port) for port in ports for network in ("0.0.0.0/0", "::/0")]
        # With `dnsPolicy: Default`, these are the machine's own.
        servers = sandbox.config.dns_config.servers
        resolvers = [(each.partition("%")[0], _DNS_PORT) for each in servers]
        return MachineAccess(openings=(*self.entrances, *resolvers, *everywhere))
