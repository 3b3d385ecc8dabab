"""Fault injection: kills and pauses processes, and disturbs the links between machines."""

from podling.launcher.chaos.processes import Chaos, ChaosError

__all__ = ["Chaos", "ChaosError"]
