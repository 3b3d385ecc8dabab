"""What the controls for tests need from the program around an API server."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from random import Random

from podling.aiokit.concurrency.tasks import OnDeath
from podling.aiokit.timing.clock import WallClock
from podling.cluster.layout import Layout
from podling.cluster.state.cluster_file import Cluster
from podling.controlplane.apiserver.rest.controls import Control
from podling.kube.objects.meta import Object

#: Gets a control path, such as `faults/reload`, from every other replica. It maps the name of each
#: to its answer, or to None if it gave none.
AskOthers = Callable[[str], Awaitable[Mapping[str, Object | None]]]


async def _nobody(_: str) -> Mapping[str, Object | None]:
    return {}


@dataclass(frozen=True, slots=True)
class Replica:
    """One replica of a cluster that has several processes, and keeps its state in a directory."""

    layout: Layout
    cluster: Cluster
    name: str


@dataclass(frozen=True, slots=True)
class Surroundings:
    """What a program provides to the controls. The defaults suit a cluster that is one process."""

    clock: WallClock
    """Real time, also in a cluster whose own time can be advanced."""
    rng: Random
    on_death: OnDeath | None = None
    ask_others: AskOthers = _nobody
    allows_faults: bool = True
    replica: Replica | None = None
    """If it is set, snapshots are files, and the other processes follow the clock."""
    # These load the controls that only some programs have. None means that the path is not served.
    forks: Callable[[], Control] | None = None
    pods: Callable[[], Control] | None = None
    projects: Callable[[], Control] | None = None
    raft: Callable[[], Control] | None = None
