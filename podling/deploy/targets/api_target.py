"""The `Target` that reaches a cluster through its API."""

import asyncio
import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property

import msgspec

from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster import project_api
from podling.cluster.errors import LauncherError
from podling.cluster.project_api import About, KnownImage, Offer
from podling.deploy.model import Project
from podling.deploy.packing.packing import Destination
from podling.deploy.targets.api_session import ApiSession
from podling.deploy.targets.connection import Connection
from podling.deploy.targets.domain_urls import DomainUrls
from podling.deploy.targets.service_urls import ServiceUrls
from podling.deploy.targets.uploads import Upload
from podling.diagnosis.findings import Diagnosis
from podling.kube.client.client import Client
from podling.kube.objects.errors import NotFound
from podling.launcher import image_volumes
from podling.node import real_images, user_home
from podling.node.images import packed_names
from podling.node.images.image_store import ImageStore


class ApiTarget(ApiSession):
    def __init__(self, connection: Connection, project: str, say: Callable[[str], None]) -> None:
        super().__init__(connection, project)
        self._say = say
        self._ahead = 0.0

    @property
    def private_paths(self) -> Sequence[str]:
        """The kubeconfig and Podling's cache directory, which must never be packed.

        Some CI systems put the cache directory inside the checkout.
        """
        return [*self._connection.credential_files, str(user_home.cache())]

    def volumes_of(self, image: str) -> list[str] | None:
        return image_volumes.declared(self._image(image), image)

    @contextlib.contextmanager
    def destination(self) -> Iterator[Destination]:
        with self._connection.destination(self._project, self._about.platform) as to:
            yield to

    def upload(self, to: Destination, images: Sequence[str], seconds: float) -> None:
        store = ImageStore(to.store)
        files = {name: store.blob(name.partition("@")[2]) for name in images}
        # The image of a volume's initial data may be missing here, if another machine packed it.
        offers = [
            Offer(it, file.stat().st_size, seconds) for it, file in files.items() if file.exists()
        ]
        warnings = self._offer(store, offers) if offers else []
        for warning in dict.fromkeys(warnings):
            self._say(f"warning: {warning}")
        self._connection.uploaded(to, [each.name for each in offers])

    def username(self) -> str:
        return self._about.username

    def has_acme(self) -> bool:
        return self._about.has_acme

    def replica_machines(self) -> int:
        return self._about.replica_machines

    def trusts_proxies(self) -> bool:
        return self._about.entrance.trusts_proxies

    def salt(self) -> bytes:
        return self._about.salt

    def now(self) -> float:
        _ = self._about  # The first access measures how far the cluster's clock is ahead.
        return system_wall_clock() + self._ahead

    def machines(self) -> Mapping[str, str]:
        return self._about.machines

    def aimed(self, diagnosis: Diagnosis) -> Diagnosis:
        return self._connection.aimed(diagnosis)

    def is_stand_in(self, image: str, image_id: str) -> bool:
        if packed_names.is_packed(image) or image_id != real_images.program_id(image):
            return False
        with contextlib.suppress(LauncherError):  # A note must not fail a release that serves.
            return not self._image(image).is_mapped
        return False

    async def addresses(self, client: Client, project: Project) -> list[str]:
        if self._about.is_simulated:
            return ["this cluster simulates its pods, so no program runs, and nothing answers"]
        entrance = self._about.entrance
        public = await DomainUrls(client, entrance, self._say).lines(project)
        return public + await ServiceUrls(client, self._connection, self._say).lines(
            project, entrance
        )

    @cached_property
    def _about(self) -> About:
        about = self._describe()
        self._ahead = about.time - system_wall_clock()
        return about

    # The three requests that only Podling serves.

    def _describe(self) -> About:
        return self._get(About)

    def _image(self, name: str) -> KnownImage:
        return self._get(KnownImage, "image", name=name)

    def _offer(self, store: ImageStore, offers: Sequence[Offer]) -> list[str]:
        async def upload() -> list[str]:
            async with self.connect() as client:
                uploads = (
                    Upload(client.transport, store, self._project, it, self._say) for it in offers
                )
                return [warning for each in uploads for warning in await each.run()]

        return asyncio.run(upload())

    def _get[T](self, expected: type[T], *path: str, **query: str) -> T:
        async def ask() -> T:
            async with self.connect() as client:
                try:
                    url = project_api.path(self._project, *path)
                    answer = await client.raw("GET", url, query=query)
                    return msgspec.json.decode(answer.body, type=expected)
                except NotFound, msgspec.ValidationError:
                    raise LauncherError(
                        f"{self.description} runs another release of Podling than this command; "
                        "install the same one on both, and run there: podling upgrade"
                    ) from None

        with ThreadPoolExecutor(1) as pool:  # The caller may be in an event loop.
            return pool.submit(asyncio.run, ask()).result()
