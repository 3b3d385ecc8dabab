"""What the controls for tests need from the program around an API server."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from random import Random

from podling.aiokit.clock import WallClock
from podling.aiokit.tasks import OnDeath
from podling.kube.objects.meta import Object

#: Gets a control path, such as `faults/reload`, from every other replica. It maps the name of each
#: to its answer, or to None if it gave none.
AskOthers = Callable[[str], Awaitable[Mapping[str, Object | None]]]


async def _nobody(_: str) -> Mapping[str, Object | None]:
    return {}


@dataclass(frozen=True, slots=True)
class Surroundings:
    """The defaults suit the only API server of a cluster."""

    clock: WallClock
    """Real time, also in a cluster whose own time can be advanced."""
    rng: Random
    on_death: OnDeath | None = None
    ask_others: AskOthers = _nobody
    allows_faults: bool = True
