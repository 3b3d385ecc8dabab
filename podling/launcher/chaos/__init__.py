"""Fault injection: breaks processes, links and disks, and judges a cluster under random faults."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from podling.cluster.state.faults import ChaosError, Fault
from podling.compat import old_names
from podling.launcher.chaos.injector import Injector

if TYPE_CHECKING:
    from podling.launcher.chaos.verdict import Verdict


__all__ = ["Chaos", "ChaosError", "Fault"]


class Chaos(Injector):
    """The commands of `podling chaos`: single faults, and a run of random ones."""

    def run(
        self,
        seconds: float = 60.0,
        seed: int | None = None,
        say: Callable[[str], None] | None = None,
    ) -> "Verdict":
        """Inject random faults under a workload, and return the verdict; see `podling chaos run`.

        The same `seed` gives the same schedule. `say` is told each fault as it begins.
        """
        from podling.launcher.chaos import runner

        self._targets.load()
        chosen = self._rng.randrange(1_000_000) if seed is None else seed
        return runner.run(self._cluster, seconds, chosen, say or (lambda _: None))


old_names.restore(__name__)
