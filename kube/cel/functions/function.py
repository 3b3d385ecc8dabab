"""Declarations of CEL functions and of the opaque types that only Kubernetes has.

Types are written in CEL syntax: `string`, `list<int>`, `optional_type<string>`.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class OpaqueType:
    """A CEL type whose values expressions can pass around and compare, but not look into."""

    name: str
    dump: Callable[[Any], Any]
    """Converts a value to a string or other CEL-comparable form; equal values give equal
    results.
    """
    load: Callable[[Any], Any]


@dataclass(frozen=True, slots=True)
class Function:
    """One overload of a CEL function."""

    name: str
    parameters: tuple[str, ...]
    result: str
    implementation: Callable[..., Any] | None
    """None if the implementation is supplied separately for each evaluation."""
    member: bool = False
    """Whether the function is called as a method of its first parameter: `ip('::1').family()`."""


def method(
    receiver: str, name: str, parameters: Iterable[str], result: str,
    implementation: Callable[..., Any] | None,
) -> Function:  # fmt: skip
    return Function(name, (receiver, *parameters), result, implementation, member=True)
