"""Checks the names that users choose for nodes and for the API's certificate. Pure."""

import ipaddress
import re

from podling.kube.objects import names

NODE_NAME_MAX = 52
"""A certificate's common name has at most 64 characters, of which `system:node:` takes 12."""
_NODE = re.compile(r"(?!replica-).+-(control-plane|worker)\d*")


def is_node_process(name: str) -> bool:
    """Return whether a process is a node's or its shim, for callers without `cluster.yaml`."""
    return name.startswith("node-") or bool(_NODE.fullmatch(name.removesuffix("-shim")))


def nodes(text: str) -> list[str]:
    """Parse the comma-separated --node-names. Raises ValueError."""
    found = text.split(",") if text else []
    for name in found:
        if names.dns_subdomain_errors(name) or not _NODE.fullmatch(name) or found.count(name) > 1:
            raise ValueError(f"{name!r} cannot be the name of a node")
        if len(name) > NODE_NAME_MAX:
            raise ValueError(f"the node name {name} has more than {NODE_NAME_MAX} characters")
    return found


def of_api(text: str) -> tuple[list[str], list[str]]:
    """Split the comma-separated --tls-san into addresses and host names. Raises ValueError."""
    addresses, hosts = [], []
    for name in filter(None, text.lower().split(",")):
        try:
            addresses.append(str(ipaddress.ip_address(name)))
        except ValueError:
            if names.dns_subdomain_errors(name.removeprefix("*.")):
                raise ValueError(f"{name!r} is neither an IP address nor a host name") from None
            hosts.append(name)
    return addresses, hosts
