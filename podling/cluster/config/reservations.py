"""The text of `podling up --system-reserved`. Pure."""

import re

from podling.kube.objects import quantity
from podling.kube.objects.quantity import Quantity

_ENTRY = re.compile(r"([a-z0-9.-]+):(cpu|memory|ephemeral-storage|pid)=([0-9.].*)")


def parse(text: str) -> dict[str, dict[str, Quantity]]:
    """Return the sum of each node's entries for each resource. Raises ValueError."""
    found: dict[str, dict[str, Quantity]] = {}
    for entry in filter(None, text.split(",")):
        if (match := _ENTRY.fullmatch(entry)) is None:
            raise ValueError(f"{entry!r} is not an amount for a node, such as node-1:memory=1Gi")
        node, resource, amount = match.groups()
        amounts = found.setdefault(node, {})
        amounts[resource] = quantity.parse(amount) + amounts.get(resource, quantity.parse(0))
    return found
