"""What a kind configuration asks for, in Podling's terms."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from podling.cluster.config.published_ports import Published
from podling.kube.encoding import config_files, strict_yaml
from podling.kube.versions import NEWEST
from podling.node.host_paths import Mount

CONTROL_PLANE, WORKER = "control-plane", "worker"
ROLE = "node-role.kubernetes.io/control-plane"
SUBNETS = "pod_subnet", "service_subnet"


@dataclass(slots=True)
class Node:
    name: str
    role: str
    labels: dict[str, str] = field(default_factory=dict)
    taints: list[dict[str, str]] = field(default_factory=list)
    reserved: dict[str, dict[str, str]] = field(default_factory=dict)
    """The amounts of the kubelet's flags `system-reserved` and `kube-reserved`."""
    mounts: list[Mount] = field(default_factory=list)


@dataclass(slots=True)
class Plan:
    name: str
    nodes: list[Node] = field(default_factory=list)
    ports: list[Published] = field(default_factory=list)
    """The port 0 asks for any free one."""
    settings: dict[str, Any] = field(default_factory=dict)
    """Further flags of `podling up`."""
    gates: dict[str, str] = field(default_factory=dict)
    apis: dict[str, str] = field(default_factory=dict)
    """The entries of `runtimeConfig`."""
    reserved: dict[str, dict[str, str]] = field(default_factory=dict)
    """What the nodes reserve unless they have flags for that."""
    minor: int = NEWEST
    """The version of Kubernetes that kind would run."""
    tuning: list[str] = field(default_factory=list)
    """The settings that only tune a component, and have no effect."""
    warnings: list[str] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)
    """The parts of the file that cannot be honored."""

    @property
    def first(self) -> Node:
        """The node that kubeadm would initialize."""
        return next(node for node in self.nodes if node.role == CONTROL_PLANE)

    def refuse(self, setting: str, why: str) -> None:
        self.refused.append(f"{setting}: {why}")

    def add(self, setting: str, *values: str) -> None:
        """Append to a comma-separated setting."""
        known = self.settings.get(setting, "").split(",")
        self.settings[setting] = ",".join(filter(None, dict.fromkeys([*known, *values])))


def documents(source: str) -> Iterator[Any]:
    """Parse a YAML stream. Scalars stay as typed, since their fields decide what they mean."""
    for part in re.split(r"(?m)^(?=---(?:\s|$))", source):
        if (document := config_files.parse(part, config_files.as_text)) is not None:
            yield document


def expect(value: Any, wanted: type, where: str) -> Any:
    """Return a value of the file, or an empty one for null. Raises ValueError for another type."""
    if value is not None and type(value) is not wanted:
        words = {dict: "a map", list: "a list", str: "text", int: "a number", bool: "true or false"}
        raise ValueError(f"{where} must be {words[wanted]}")
    return wanted() if value is None else value


def text(value: Any) -> str:
    """Return a scalar as it is written in YAML."""
    if value is None:
        return ""
    return str(value).lower() if isinstance(value, bool) else str(value)


def number(value: Any, where: str) -> int:
    return int(expect(strict_yaml.resolve(text(value)), int, where))


def boolean(value: Any, where: str) -> bool:
    return bool(expect(strict_yaml.resolve(text(value)), bool, where))
