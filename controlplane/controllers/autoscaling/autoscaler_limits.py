"""Limits how far and how fast a HorizontalPodAutoscaler may change the number of replicas.

Earlier recommendations and changes are taken into account, so that a fluctuating metric does not
make the replicas flap.

Source: the page "Horizontal Pod Autoscaling", sections "Configurable scaling behavior" and
"Stabilization window"; pkg/controller/podautoscaler/horizontal.go, including its messages.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

Rules = Mapping[str, Any]
"""HPAScalingRules, with their defaults."""

KEPT_SECONDS = 3600.0
"""Seconds for which history is kept, which is the longest window that an HPA may have."""
_FACTOR, _AT_LEAST = 2, 4
"""Without `behavior`, an HPA scales up to at most twice the replicas, or to four if that is
more.
"""


class Reason(NamedTuple):
    """The reason and message of an HPA condition."""

    reason: str
    message: str


WITHIN = Reason("DesiredWithinRange", "the desired count is within the acceptable range")
TOO_FEW = Reason(
    "TooFewReplicas", "the desired replica count is less than the minimum replica count"
)
TOO_MANY = Reason(
    "TooManyReplicas", "the desired replica count is more than the maximum replica count"
)
TOO_FAST_UP = Reason(
    "ScaleUpLimit", "the desired replica count is increasing faster than the maximum scale rate"
)
TOO_FAST_DOWN = Reason(
    "ScaleDownLimit", "the desired replica count is decreasing faster than the maximum scale rate"
)
READY = Reason("ReadyForNewScale", "recommended size matches current size")
STABLE_UP = Reason(
    "ScaleUpStabilized",
    "recent recommendations were lower than current one, applying the lowest recent recommendation",
)
STABLE_DOWN = Reason(
    "ScaleDownStabilized",
    "recent recommendations were higher than current one, "
    "applying the highest recent recommendation",
)


@dataclass(slots=True)
class History:
    """One HPA's recent recommendations and scaling steps, as (time, replicas) pairs, oldest
    first.
    """

    recommended: list[tuple[float, int]] = field(default_factory=list)
    changes: list[tuple[float, int]] = field(default_factory=list)
    """The number of replicas added by each scaling step; negative for scaling down."""

    def recommend(self, replicas: int, now: float) -> None:
        self.recommended = [*self._recent(self.recommended, KEPT_SECONDS, now), (now, replicas)]

    def scale(self, change: int, now: float) -> None:
        self.changes = [*self._recent(self.changes, KEPT_SECONDS, now), (now, change)]

    def recommendations(self, seconds: float, now: float) -> list[int]:
        return [replicas for _, replicas in self._recent(self.recommended, seconds, now)]

    def changed(self, seconds: float, now: float) -> int:
        return sum(change for _, change in self._recent(self.changes, seconds, now))

    def _recent(
        self, entries: list[tuple[float, int]], seconds: float, now: float
    ) -> list[tuple[float, int]]:
        return [entry for entry in entries if entry[0] > now - seconds]


@dataclass(frozen=True, slots=True)
class Limited:
    """The replica count that may be set now, and the reasons for the HPA's conditions."""

    replicas: int
    stable: Reason
    """The reason for the AbleToScale condition."""
    limit: Reason
    """The reason for the ScalingLimited condition."""

    @property
    def is_limited(self) -> bool:
        return self.limit is not WITHIN


def limit(
    spec: Mapping[str, Any],
    history: History,
    current: int,
    desired: int,
    now: float,
    downscale_stabilization: float,
) -> Limited:
    """Apply stabilization, rate limits and bounds to a recommendation, and record it in
    `history`.
    """
    least, most = spec.get("minReplicas", 1), spec["maxReplicas"]
    behavior = spec.get("behavior")
    up, down = (behavior or {}).get("scaleUp"), (behavior or {}).get("scaleDown")
    if up is None or down is None:
        recent = history.recommendations(downscale_stabilization, now)
        stable = max(desired, *recent) if recent else desired
        fastest, slowest = max(_FACTOR * current, _AT_LEAST), least
    else:
        up_window = up.get("stabilizationWindowSeconds", 0)
        down_window = down.get("stabilizationWindowSeconds", downscale_stabilization)
        lowest = min(desired, *history.recommendations(up_window, now), desired)
        highest = max(desired, *history.recommendations(down_window, now), desired)
        stable = min(max(current, lowest), highest)
        fastest = max(current, _bound(up, history, current, now, +1))
        slowest = min(current, _bound(down, history, current, now, -1))
    history.recommend(desired, now)
    why = READY
    if stable != desired:
        why = STABLE_UP if desired >= current and behavior else STABLE_DOWN
    if stable > min(most, fastest):
        return Limited(min(most, fastest), why, TOO_FAST_UP if fastest < most else TOO_MANY)
    if stable < max(least, slowest):
        return Limited(max(least, slowest), why, TOO_FAST_DOWN if slowest > least else TOO_FEW)
    return Limited(stable, why, WITHIN)


def _bound(rules: Rules, history: History, current: int, now: float, direction: int) -> int:
    """Return the furthest replica count that the policies allow, scaling up (+1) or down (-1)."""
    if rules.get("selectPolicy") == "Disabled":
        return current
    proposed = []
    for policy in rules.get("policies") or ():
        start = current - history.changed(policy["periodSeconds"], now)
        if policy["type"] == "Pods":
            proposed.append(start + direction * policy["value"])
        else:
            share = start * (100 + direction * policy["value"])
            proposed.append(-(-share // 100) if direction > 0 else share // 100)
    farthest: Callable[..., int] = max if direction > 0 else min
    nearest: Callable[..., int] = min if direction > 0 else max
    choose = nearest if rules.get("selectPolicy") == "Min" else farthest
    return choose(proposed, default=current)
