"""Eviction thresholds, and the node conditions that follow from them. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from podling.kube.objects import quantity

SIGNALS: Mapping[str, tuple[str, str]] = {
    "memory.available": ("MemoryPressure", "memory"),
    "nodefs.available": ("DiskPressure", "ephemeral-storage"),
    "nodefs.inodesFree": ("DiskPressure", "inodes"),
    "pid.available": ("PIDPressure", "pids"),
}
"""The condition and the resource of each signal, the most urgent first."""

DEFAULT_HARD: Mapping[str, str] = {
    "memory.available": "100Mi",
    "nodefs.available": "200Mi",
    "nodefs.inodesFree": "2000",
    "pid.available": "1%",
}
"""Upstream wants a tenth of the disk free, which many a workstation has not, with tens of GB."""


@dataclass(frozen=True, slots=True)
class EvictionPolicy:
    """KubeletConfiguration's `eviction*`: amounts by signal (`1Gi`, `5%`), times in seconds.

    Raises ValueError if one is invalid.
    """

    hard: Mapping[str, str] = field(default_factory=lambda: DEFAULT_HARD)
    soft: Mapping[str, str] = field(default_factory=dict)
    soft_grace_period: Mapping[str, float] = field(default_factory=dict)
    minimum_reclaim: Mapping[str, str] = field(default_factory=dict)
    max_pod_grace_period: int = 0
    pressure_transition_period: float = 30.0
    """For which a condition outlasts its cause; upstream has five minutes."""
    interval: float = 10.0

    def __post_init__(self) -> None:
        for signal, text in (*self.hard.items(), *self.soft.items(), *self.minimum_reclaim.items()):
            if signal not in SIGNALS:
                raise ValueError(f"unsupported eviction signal {signal}: use {', '.join(SIGNALS)}")
            if not 0 <= _amount(text, 100) <= (100 if text.endswith("%") else 2**63):
                raise ValueError(f"eviction threshold {signal} is out of range: {text}")
        for signal in self.soft.keys() - self.soft_grace_period.keys():
            raise ValueError(f"the soft eviction threshold {signal} needs a grace period")


class Observation(NamedTuple):
    available: int
    capacity: int
    """0 where there is no limit, as with the inodes of btrfs."""


@dataclass(frozen=True, slots=True)
class Shortage:
    """A threshold that calls for an eviction."""

    resource: str
    threshold: str
    available: int
    grace: int
    """Seconds for the evicted pod."""


class Pressure:
    """Remembers since when each threshold has been met."""

    def __init__(self, policy: EvictionPolicy) -> None:
        self._policy = policy
        self._met_since: dict[tuple[str, bool], float] = {}
        self._last_met: dict[str, float] = {}
        self.conditions: frozenset[str] = frozenset()

    def observe(self, observed: Mapping[str, Observation], now: float) -> list[Shortage]:
        """Update `conditions`; returns what calls for an eviction now, the most urgent first."""
        policy, shortages = self._policy, []
        for signal, (condition, resource) in SIGNALS.items():
            for soft, text in ((False, policy.hard.get(signal)), (True, policy.soft.get(signal))):
                since = self._met_since.pop((signal, soft), None)
                available, capacity = observed.get(signal, (0, 0))
                if text is None or text == "100%" or not capacity:  # 100%: off, as upstream.
                    continue
                reclaim = "0" if since is None else policy.minimum_reclaim.get(signal, "0")
                if available >= _amount(text, capacity) + _amount(reclaim, capacity):
                    continue
                since = self._met_since[signal, soft] = now if since is None else since
                self._last_met[condition] = now
                if not soft or now - since >= policy.soft_grace_period[signal]:
                    grace = policy.max_pod_grace_period if soft else 0
                    shortages.append(Shortage(resource, text, available, grace))
        oldest = now - policy.pressure_transition_period
        self.conditions = frozenset(name for name, at in self._last_met.items() if at >= oldest)
        return shortages


def _amount(text: str, capacity: int) -> float:
    return float(text[:-1]) * capacity / 100 if text.endswith("%") else quantity.parse(text).value()
