"""Leads the DNS queries of a pod that reads the machine's resolv.conf to its own name servers."""

from collections.abc import Sequence
from ipaddress import IPv4Address, ip_address
from typing import Final

from podling.aiokit import resolv_conf
from podling.node.runtime.shim.sockets.pod_addresses import LOCALHOST, Address

_DNS_PORT: Final = 53
_DAEMONS: Final = (b"/run/systemd/resolve/io.systemd.Resolve", b"/var/run/nscd/socket")


def redirect(
    wanted: Address, servers: Sequence[IPv4Address], file: str = "/etc/resolv.conf"
) -> Address:
    """Return the first of a pod's `servers` in place of a name server of the machine."""
    if not servers or wanted.port != _DNS_PORT or wanted.ipv4 in servers:
        return wanted
    # A resolver asks localhost if the file names no server.
    listed = {ip_address(each.partition("%")[0]) for each in resolv_conf.read(file).servers}
    is_machines = (wanted.ipv4 or wanted.ip) in (listed or LOCALHOST)
    return wanted.with_ipv4(servers[0]) if is_machines else wanted


def is_daemon(sockaddr: bytes) -> bool:
    """Whether this is the Unix socket of a daemon that resolves names for the C library.

    It knows nothing of the cluster. If it refuses the connection, the library sends DNS queries.
    """
    return sockaddr[2:].partition(b"\0")[0] in _DAEMONS
