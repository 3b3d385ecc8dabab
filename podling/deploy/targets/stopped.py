"""The `Target` with which `--dry-run` makes manifests for a local cluster that is down."""

from collections.abc import Callable, Sequence

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster.layout import Layout
from podling.cluster.project_api import About, KnownImage, Offer
from podling.deploy.model import ProjectError
from podling.deploy.targets.api_target import ApiTarget
from podling.deploy.targets.local_connection import LocalConnection
from podling.node.images.image_store import ImageStore
from podling.operate.uploads.upload_service import UploadService


class StoppedTarget(ApiTarget):
    """A target for a stopped local cluster, which calls the upload service directly instead of
    through the API server.
    """

    def __init__(self, layout: Layout, project: str, say: Callable[[str], None]) -> None:
        super().__init__(LocalConnection(layout), project, say)
        self._service = UploadService(layout, project, system_wall_clock, sees_all=True)

    def _describe(self) -> About:
        return self._service.about()

    def _image(self, name: str) -> KnownImage:
        return self._service.image(name)

    def _offer(self, store: ImageStore, offers: Sequence[Offer]) -> list[str]:
        warnings = []
        for receipt in map(self._service.offer, offers):
            if receipt.problem or receipt.missing:
                lost = f"some packed code was removed from {store.folder}; run the command again"
                raise ProjectError(receipt.problem or lost)
            warnings += receipt.warnings
        return warnings
