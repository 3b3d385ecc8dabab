"""The versions of Kubernetes that a cluster can report, and how users name one. Pure."""

import re
from dataclasses import dataclass

OLDEST, NEWEST = 30, 37
"""Minor versions. Podling implements the newest."""

_VERSION = re.compile(r"v?1\.([0-9]{1,3})(?:\.([0-9]{1,3}))?")
_GATE = re.compile(r"([A-Za-z0-9]+) *= *(true|false)", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Version:
    """A version of Kubernetes, with the feature gates that were set for it."""

    minor: int = NEWEST
    patch: int = 0
    """It is reported, and changes nothing else."""
    gates: tuple[tuple[str, bool], ...] = ()

    def __str__(self) -> str:
        return f"v1.{self.minor}.{self.patch}"


def parse(version: str, gates: str = "") -> Version:
    """Parse `1.33`, `v1.33` or `v1.33.1`, or the empty string for the newest. Raises ValueError."""
    match = _VERSION.fullmatch(version or f"1.{NEWEST}") if isinstance(version, str) else None
    if match is None:
        raise ValueError(f"{version!r} is not a version such as '1.33' or 'v1.33.1'")
    if not OLDEST <= int(match[1]) <= NEWEST:
        raise ValueError(f"Podling serves Kubernetes 1.{OLDEST} to 1.{NEWEST}, not {version}")
    return Version(int(match[1]), int(match[2] or 0), tuple(parse_gates(gates).items()))


def parse_gates(text: str) -> dict[str, bool]:
    """Parse `A=true,B=false`, in which the last value of a gate counts. Raises ValueError."""
    if not isinstance(text, str):
        raise ValueError(f"{text!r} is not a text such as 'A=true,B=false'")
    gates = {}
    for pair in filter(None, map(str.strip, text.split(","))):
        if (match := _GATE.fullmatch(pair)) is None:
            raise ValueError(f"the feature gate {pair!r} must be NAME=true or NAME=false")
        gates[match[1]] = match[2].lower() == "true"
    return gates
