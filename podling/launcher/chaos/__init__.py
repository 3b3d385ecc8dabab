"""Fault injection: breaks processes, links and disks, and judges a cluster under random faults."""

from podling.cluster.state.faults import ChaosError, Fault
from podling.launcher.chaos.injector import Chaos

__all__ = ["Chaos", "ChaosError", "Fault"]
