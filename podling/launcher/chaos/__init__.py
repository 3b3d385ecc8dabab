"""Injects faults into a cluster's processes, links and disks, and ends them.

The public class `Chaos` is defined among the tools. `podling.compat` loads it when it is asked for.
"""

from typing import TYPE_CHECKING

from podling.cluster.state.faults import ChaosError, Fault
from podling.compat import old_names

if TYPE_CHECKING:
    from podling.tools.chaos import Chaos

__all__ = ["Chaos", "ChaosError", "Fault"]

old_names.restore(__name__)
