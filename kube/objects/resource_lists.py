"""Amounts by the name of their resource (ResourceList): `requests`, `limits`, `hard`, `used`."""

from collections.abc import Iterable, Mapping
from typing import Any

from podling.kube.objects import quantity
from podling.kube.objects.quantity import ZERO, Quantity

ResourceList = dict[str, Quantity]


def parse(amounts: Mapping[str, Any] | None) -> ResourceList:
    """Of an object's JSON. Raises QuantityError."""
    return {name: quantity.parse(amount) for name, amount in amounts.items()} if amounts else {}


def dump(amounts: ResourceList) -> dict[str, str]:
    """For an object's JSON."""
    return {name: str(amount) for name, amount in amounts.items()}


def add(one: ResourceList, other: ResourceList) -> ResourceList:
    if not one or not other:
        return one | other
    both = one.keys() & other.keys()
    return {**one, **other, **{name: one[name] + other[name] for name in both}}


def subtract(one: ResourceList, other: ResourceList) -> ResourceList:
    """What is left of each, at least nothing."""
    return {
        name: max(one.get(name, ZERO) - other.get(name, ZERO), ZERO) for name in {**one, **other}
    }


def largest(one: ResourceList, other: ResourceList) -> ResourceList:
    """The larger amount of each."""
    if not one or not other:
        return one | other
    both = one.keys() & other.keys()
    return {**one, **other, **{name: max(one[name], other[name]) for name in both}}


def select(amounts: ResourceList, names: Iterable[str]) -> ResourceList:
    """Those of `names` that there are."""
    return {name: amounts[name] for name in names if name in amounts}


def describe(amounts: ResourceList) -> str:
    """`cpu=1,memory=2Gi`, for people."""
    return ",".join(f"{name}={amounts[name]}" for name in sorted(amounts))
