"""What a kind configuration asks for, in Podling's terms."""

from dataclasses import dataclass, field
from typing import Any

from podling.cluster.config.published_ports import Published

CONTROL_PLANE, WORKER = "control-plane", "worker"
ROLE = "node-role.kubernetes.io/control-plane"


@dataclass(slots=True)
class Node:
    name: str
    role: str
    labels: dict[str, str] = field(default_factory=dict)
    taints: list[dict[str, str]] = field(default_factory=list)


@dataclass(slots=True)
class Plan:
    name: str
    nodes: list[Node] = field(default_factory=list)
    ports: list[Published] = field(default_factory=list)
    """The port 0 asks for any free one."""
    settings: dict[str, Any] = field(default_factory=dict)
    """Further fields of `ClusterSpec`."""
    gates: dict[str, str] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)
    """The parts of the file that cannot be honored."""

    def add(self, setting: str, *values: str) -> None:
        """Append to a comma-separated setting."""
        known = self.settings.get(setting, "").split(",")
        self.settings[setting] = ",".join(filter(None, dict.fromkeys([*known, *values])))


def expect(value: Any, wanted: type, where: str) -> Any:
    """Return a value of the file, or an empty one for null. Raises ValueError for another type."""
    if value is not None and type(value) is not wanted:
        words = {dict: "a map", list: "a list", str: "text", int: "a number", bool: "true or false"}
        raise ValueError(f"{where} must be {words[wanted]}")
    return wanted() if value is None else value


def text(value: Any) -> str:
    """Return a scalar as it is written in YAML."""
    return str(value).lower() if isinstance(value, bool) else str(value)
