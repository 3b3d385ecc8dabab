"""Puts together what a node's runtime and proxies have seen of its pods, when it is asked."""

import asyncio
from collections.abc import Callable, Mapping

from podling.kube.objects.observations import LOOKUP, Listener, Observations
from podling.node.listen_records import ListenRecords
from podling.node.runtime.cri.pod_listeners import PodListeners
from podling.node.runtime.cri.pod_table import PodTable
from podling.proxy.dns import failed_lookups
from podling.proxy.failures import FailureRecords
from podling.proxy.outcomes import Outcomes


async def observe(
    table: PodTable,
    records: ListenRecords,
    failed: FailureRecords,
    outcomes: Outcomes,
    host_ports: Mapping[str, Mapping[str, str]] | None = None,
    unserved: Callable[[], Mapping[str, str]] = dict,
) -> object:
    """Return the node's `Observations` as JSON."""
    now = asyncio.get_running_loop().time()
    by_client = failed.read(now)
    failures, listening, listeners = {}, {}, PodListeners(table, records)
    for sandbox in sorted(table.sandboxes(), key=lambda each: -each.created_at):
        uid, age = sandbox.config.metadata.uid, (table.now() - sandbox.created_at) / 1e9
        at_address = by_client.pop(next(iter(sandbox.addresses), sandbox.former_address), ())
        # Another pod may have had the address before.
        own = [each._replace(first=min(each.first, age)) for each in at_address if each.last <= age]
        own = failed_lookups.folded(own, sandbox.config.dns_config.searches)
        if own := own + by_client.pop(uid, []):
            failures[uid] = own
        if (ports := listeners.of(sandbox)) is not None:
            listening[uid] = [
                Listener(*port, is_local, not (is_local and sandbox.has_network_namespace))
                for port, is_local in sorted(ports.items())
            ]
        await asyncio.sleep(0)  # The node's traffic goes on between two pods.
    for client, found in by_client.items():
        # Without its search domains, a client's failed queries mean nothing.
        if calls := [each for each in found if each.attempt.kind != LOOKUP]:
            failures[client] = calls
    return Observations(listening, failures, outcomes.read(now), host_ports, unserved()).to_json()
