"""Generates the /etc/resolv.conf and /etc/hosts of a sandbox. Pure."""

from collections.abc import Sequence

NAMES = ("hostname", "hosts", "resolv.conf")
"""The files in a sandbox's directory that its containers see in /etc."""


def resolv_conf(servers: Sequence[str], searches: Sequence[str], options: Sequence[str]) -> str:
    """Return the text of a resolv.conf(5), in the order that CRI runtimes write it."""
    lines = []
    if searches:
        lines.append("search " + " ".join(searches))
    lines += [f"nameserver {server}" for server in servers]
    if options:
        lines.append("options " + " ".join(options))
    return "".join(line + "\n" for line in lines)


def hosts(hostname: str, addresses: Sequence[str]) -> str:
    """Return the hosts(5) file of a pod that has its own network."""
    lines = ["127.0.0.1\tlocalhost", "::1\tlocalhost ip6-localhost ip6-loopback"]
    if hostname:
        lines += [f"{address}\t{hostname}" for address in addresses]
    return "".join(line + "\n" for line in lines)
