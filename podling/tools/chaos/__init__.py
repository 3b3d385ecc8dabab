"""`podling chaos run`: random faults under a workload, and a verdict on what its clients saw."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from podling.launcher.chaos.injector import Injector

if TYPE_CHECKING:
    from podling.tools.chaos.verdict import Verdict


class Chaos(Injector):
    """The commands of `podling chaos`: single faults, and a run of random ones."""

    def run(
        self,
        seconds: float = 60.0,
        seed: int | None = None,
        say: Callable[[str], None] | None = None,
    ) -> "Verdict":
        """Inject random faults under a workload, and return the verdict; see `podling chaos run`.

        The same `seed` gives the same schedule. `say` is called with each fault as it begins.
        """
        from podling.tools.chaos import runner

        self._targets.load()
        chosen = self._rng.randrange(1_000_000) if seed is None else seed
        return runner.run(self._cluster, seconds, chosen, say or (lambda _: None))
