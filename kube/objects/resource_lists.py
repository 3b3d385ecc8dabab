"""Arithmetic on ResourceLists, the maps of quantities in `requests`, `limits`, `hard` and
`used`.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from podling.kube.objects import quantity
from podling.kube.objects.quantity import ZERO, Quantity

ResourceList = dict[str, Quantity]


def parse(amounts: Mapping[str, Any] | None) -> ResourceList:
    """Parse a ResourceList from an object's JSON. Raises QuantityError."""
    return {name: quantity.parse(amount) for name, amount in amounts.items()} if amounts else {}


def dump(amounts: ResourceList) -> dict[str, str]:
    """Format a ResourceList for an object's JSON."""
    return {name: str(amount) for name, amount in amounts.items()}


def add(one: ResourceList, other: ResourceList) -> ResourceList:
    if not one or not other:
        return one | other
    both = one.keys() & other.keys()
    return {**one, **other, **{name: one[name] + other[name] for name in both}}


def subtract(one: ResourceList, other: ResourceList) -> ResourceList:
    """Subtract `other` from `one` for each resource, never going below zero."""
    return {
        name: max(one.get(name, ZERO) - other.get(name, ZERO), ZERO) for name in {**one, **other}
    }


def largest(one: ResourceList, other: ResourceList) -> ResourceList:
    """Return the larger amount of each resource."""
    if not one or not other:
        return one | other
    both = one.keys() & other.keys()
    return {**one, **other, **{name: max(one[name], other[name]) for name in both}}


def select(amounts: ResourceList, names: Iterable[str]) -> ResourceList:
    """Return only the resources listed in `names`."""
    return {name: amounts[name] for name in names if name in amounts}


def describe(amounts: ResourceList) -> str:
    """Format a ResourceList for messages: `cpu=1,memory=2Gi`."""
    return ",".join(f"{name}={amounts[name]}" for name in sorted(amounts))
