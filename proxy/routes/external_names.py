"""Follows a Service of type ExternalName to another Service, or to a host outside the cluster.

Such a host is an endpoint whose address is its name with a final dot. It is looked up for each new
connection, and never shares the connections of a pod that has the same IP address.
"""

import asyncio
import errno
import socket
from dataclasses import dataclass
from ipaddress import ip_address

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.proxy.services.routing_table import ProxyNode
from podling.proxy.services.unsafe_addresses import is_machine_local


@dataclass(frozen=True, slots=True)
class ExternalNames:
    """Reads the external names of a cluster that allows them as backends."""

    cluster_domain: str

    def service_at(self, host: str) -> str:
        """Return the key of the Service that a result of `host_of` names; empty if it is none."""
        match host.removesuffix(f"{self.cluster_domain}.").split("."):
            case [name, namespace, "svc", ""]:
                return meta.join_key(namespace, name)
        return ""


def host_of(service: Object | None) -> str:
    """Return a Service's external name with a final dot; empty if it is of another type."""
    if service is None or service["spec"].get("type") != "ExternalName":
        return ""
    return f"{service['spec']['externalName'].removesuffix('.')}."


def is_host(address: str) -> bool:
    return address.endswith(".")


def port_of(listed: Object | None, port: int | str) -> int | str:
    """Return the port to call. As in ingress-nginx, the Service need not list a numbered one."""
    if listed is None:
        return port
    target = listed.get("targetPort")
    return target if isinstance(target, int) else int(listed["port"])


def is_outside(address: str, node: ProxyNode) -> bool:
    """Whether an external name may lead there. A cluster IP would evade the NetworkPolicies."""
    parsed = ip_address(address)
    is_inside = any(parsed in network for network in node.reserved_networks)
    return not (is_inside or parsed.is_unspecified or is_machine_local(address))


async def look_up(host: str, node: ProxyNode) -> list[str]:
    """Return at least one IP address of a host. Raises OSError."""
    # As bytes, the name skips the IDNA codec, which raises another error for a long label.
    answers = await asyncio.get_running_loop().getaddrinfo(
        host.removesuffix(".").encode(), None, family=socket.AF_INET, type=socket.SOCK_STREAM
    )
    addresses = [str(answer[4][0]) for answer in answers]
    if not all(is_outside(address, node) for address in addresses):
        raise OSError(errno.EACCES, "its name has a localhost, link-local or cluster address")
    return addresses
