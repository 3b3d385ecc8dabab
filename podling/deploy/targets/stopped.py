"""The `Target` with which `--dry-run` makes manifests for a local cluster that is down."""

from collections.abc import Callable, Sequence

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout
from podling.cluster.project_api import About, KnownImage, Offer
from podling.deploy.model import ProjectError
from podling.deploy.targets.api_target import ApiTarget
from podling.deploy.targets.this_machine import ThisMachine
from podling.node.images.image_store import ImageStore
from podling.operate.uploads.depot import Depot


class StoppedTarget(ApiTarget):
    """It calls the code that the API server would."""

    def __init__(self, layout: Layout, project: str, say: Callable[[str], None]) -> None:
        super().__init__(ThisMachine(layout), project, say)
        self._depot = Depot(layout, project, system_wall_clock, sees_all=True)

    def _describe(self) -> About:
        return self._depot.about()

    def _image(self, name: str) -> KnownImage:
        return self._depot.image(name)

    def _offer(self, store: ImageStore, offers: Sequence[Offer]) -> list[str]:
        warnings = []
        for receipt in map(self._depot.offer, offers):
            if receipt.problem or receipt.missing:
                raise ProjectError(receipt.problem or f"{store.folder} has lost some of the code")
            warnings += receipt.warnings
        return warnings
