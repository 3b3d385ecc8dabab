"""The part of the machine agent that keeps this machine's store in step with the catalogue."""

import asyncio
import contextlib
import logging
import os
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from podling.aiokit.concurrency.tasks import TaskSet, contain
from podling.aiokit.system import os_errors
from podling.aiokit.timing.backoff import Backoff, delay
from podling.aiokit.timing.clock import WallClock
from podling.cluster import images
from podling.cluster.config.settings import STAND_INS_FIRST
from podling.cluster.identity import tls
from podling.cluster.layout import Layout
from podling.cluster.machines import membership
from podling.cluster.machines.machine_messages import ImageQuery, ImageState
from podling.cluster.machines.roster import Machine, MachineError
from podling.cluster.state.cluster_file import AGENT, Cluster
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.node.images import descriptors, packed_names
from podling.node.images.descriptors import InvalidImage
from podling.node.images.shared_store import COPY, OFFERED, Held, SharedStore
from podling.node.runtime.cri.images import ImageTable
from podling.operate.images import settling, stored_catalogue
from podling.operate.images.catalogue import Catalogue, Entry
from podling.operate.images.stored_catalogue import CONFIG_MAP, ERRORS, NAMESPACE
from podling.operate.images.transfer import Transfer

log = logging.getLogger(__name__)

INTERVAL: Final = 1.0
WATCH_SECONDS: Final = 600
RETRY_SECONDS_MAX: Final = 30.0


class ImageKeeper:
    """The component that enters this machine's images, and fetches those of the others."""

    name = "image-keeper"

    def __init__(
        self,
        layout: Layout,
        cluster: Cluster,
        client: Client,
        machines: Callable[[], Sequence[Machine]],
        clock: WallClock,
    ) -> None:
        """`client` is an administrator's on a machine with a replica."""
        self._layout = layout
        self._cluster = cluster
        self._client = client
        self._machines = machines
        self._clock = clock
        self._me = membership.entry(cluster)
        self._store = SharedStore(layout.image_store)
        self._programs = ImageTable(images.ImageTable(layout))
        self._settled = settling.Settled(Catalogue(), {})
        self._settling = asyncio.Lock()
        self._is_stale = True
        self._wake, self._stopping = asyncio.Event(), threading.Event()
        self._attempted = ""
        """The name that is being fetched, unless a command has asked for it since that began."""
        self._failures: dict[tuple[str, str], tuple[float, int, str]] = {}
        """By name and digest: the time of the next attempt, the attempts so far, and the error."""
        self._tasks = TaskSet(self.name, contain)

    async def start(self) -> None:
        for work in (self._watch, self._poll, self._fetch):
            self._tasks.keep(work, name=work.__name__)

    async def stop(self) -> None:
        self._stopping.set()
        await self._tasks.close()

    async def states(self, query: ImageQuery) -> dict[str, ImageState]:
        if query.is_first:
            self._failures = {k: v for k, v in self._failures.items() if k[0] not in query.images}
            if self._attempted in query.images:
                self._attempted = ""
            await self._settle()
        held, intact = self._store.held(), await self._intact()
        return {
            name: self._state(name, digest, held.get(name), intact)
            for name, digest in query.images.items()
        }

    async def withdraw(self, names: Mapping[str, str]) -> None:
        """Take the names out of the catalogue, if they have these digests there.

        A name without a digest must be there. Raises MachineError otherwise.
        """

        def remove(catalogue: Catalogue) -> Catalogue:
            if any(not digest and n not in catalogue.images for n, digest in names.items()):
                raise MachineError("the cluster shares no such image")
            entries = catalogue.images.items()
            return catalogue.without(
                [n for n, e in entries if names.get(n) in ("", e.manifest.digest)]
            )

        await stored_catalogue.edit(self._client, remove)
        await self._settle()

    async def blob(self, manifest: str, digest: str) -> Path:
        """Return the file of a blob of a catalogued image. Raises MachineError for any other."""
        if not _lists(self._settled.catalogue, manifest):
            await self._settle()
        if _lists(self._settled.catalogue, manifest):
            for held in self._store.held().values():
                # An image without a mark may have been pulled with a pod's credentials.
                if held.mark and held.manifest.digest == manifest:
                    parts = (held.manifest, *self._store.blobs_of(held.manifest))
                    if any(part.digest == digest for part in parts):
                        return self._store.blob(digest)
        raise MachineError("this machine shares no such image")

    def _state(
        self, name: str, digest: str, held: Held | None, intact: Mapping[str, str]
    ) -> ImageState:
        entry = self._settled.catalogue.images.get(name)
        if entry is None or entry.manifest.digest != digest:
            return ImageState(problem=self._settled.refused.get(name, ""))
        if held and held.mark and intact.get(name) == digest:
            return ImageState(is_held=held.mark != OFFERED or not self._cluster.replicas)
        failure = self._failures.get((name, digest), (0, 0, ""))[2]
        return ImageState(problem=self._objection(name, entry, held) or failure)

    def _objection(self, name: str, entry: Entry, held: Held | None) -> str:
        """Return why this machine takes no copy of an image, or ""."""
        if held is not None and held.mark != COPY:
            return "it has its own image of that name"
        if packed_names.is_reserved(name):
            is_true = name.endswith(f"@{entry.manifest.digest}")
            return "" if is_true else "the name is not that of its content"
        if entry.platform not in ("", descriptors.own_platform()):
            return f"the image is for {entry.platform}"
        try:
            if self._programs.mapped(name):
                return "it has mapped that name"
            official = self._programs.official(name)
        except images.ImageError as error:
            return str(error)
        if official and self._cluster.stand_ins == STAND_INS_FIRST:
            return "it has --stand-ins first"
        if official and official.switches_users and os.geteuid() != 0:
            return "it runs the stand-in, because its pods have one user ID"
        return ""

    async def _intact(self) -> dict[str, str]:
        found = await asyncio.get_running_loop().run_in_executor(None, self._store.images)
        return {name: image.manifest.digest for image in found for name in image.names}

    async def _settle(self) -> None:
        async with self._settling:
            self._settled = await settling.settle(
                self._store,
                self._client,
                self._clock,
                self._me.name,
                may_write=bool(self._cluster.replicas),
            )
        self._wake.set()

    async def _watch(self) -> None:
        """Settle whenever the catalogue changes, and each time that the watch begins."""
        pauses = Backoff(INTERVAL, RETRY_SECONDS_MAX, factor=1.5)
        is_readable = not self._cluster.replicas
        while True:
            with contextlib.suppress(*ERRORS):
                if not is_readable:
                    await stored_catalogue.let_machines_read(self._client)
                    is_readable = True
                watch = self._client.watch(
                    kinds.CONFIG_MAP,
                    NAMESPACE,
                    field_selector=f"metadata.name={CONFIG_MAP}",
                    timeout_seconds=WATCH_SECONDS,
                    bookmarks=False,
                )
                async with asyncio.timeout(WATCH_SECONDS + RETRY_SECONDS_MAX), watch as events:
                    pauses.reset()
                    async for _ in events:
                        self._is_stale = True
                        await self._settle()
                        self._is_stale = False
            await asyncio.sleep(pauses.next())

    async def _poll(self) -> None:
        """Settle after this machine's images or mappings have changed, and after a failure."""
        paths, seen, said = (self._store.folder / "index.json", self._layout.images), None, ""
        failures = 0
        while True:
            stamps = [*map(_stamp, paths)]
            has_work = stamps[0] is not None or self._settled.catalogue.images
            if has_work and (self._is_stale or stamps != seen):
                try:
                    with contextlib.suppress(images.ImageError):
                        images.drop_mapped_copies(self._layout)
                    await self._settle()
                    seen, self._is_stale, failures = stamps, False, 0
                except ERRORS as error:
                    if said != (said := str(error)):
                        log.info("cannot share images yet: %s", error)
                    failures += 1
            else:
                failures = 0
            await asyncio.sleep(delay(INTERVAL, RETRY_SECONDS_MAX, failures + 1, factor=1.5))

    async def _fetch(self) -> None:
        loop = asyncio.get_running_loop()
        while True:
            self._wake.clear()
            intact = await self._intact() if self._settled.catalogue.images else {}
            waits = []
            for name, entry in self._lacking(intact):
                due = self._failures.get((name, entry.manifest.digest), (0.0,))[0]
                if due <= loop.time():
                    await self._fetch_one(name, entry)
                    break
                waits.append(due)
            else:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout_at(min(waits, default=None)):
                        await self._wake.wait()

    def _lacking(self, intact: Mapping[str, str]) -> Iterator[tuple[str, Entry]]:
        """Yield the images to fetch, the latest first, since a rollout may be waiting for it."""
        held = self._store.held()
        for name, entry in reversed(self._settled.catalogue.images.items()):
            is_here = intact.get(name) == entry.manifest.digest
            if not is_here and not self._objection(name, entry, held.get(name)):
                yield name, entry

    async def _fetch_one(self, name: str, entry: Entry) -> None:
        loop, key = asyncio.get_running_loop(), (name, entry.manifest.digest)
        others = (each for each in self._machines() if each.uid != self._me.uid)
        sources = sorted(others, key=lambda each: each.name != entry.machine)
        began, self._attempted = loop.time(), name
        try:
            transfer = Transfer(
                self._store, tls.client_context(self._layout, AGENT), self._stopping
            )
            await loop.run_in_executor(None, transfer.fetch, name, entry.manifest, sources)
        except (InvalidImage, OSError) as error:
            if not self._attempted:
                return  # The cause may be older than the command, which gets a new attempt.
            _, attempts, before = self._failures.get(key, (0.0, 0, ""))
            pause, problem = (
                delay(INTERVAL, RETRY_SECONDS_MAX, attempts + 1),
                os_errors.describe(error),
            )
            # A failure that takes long, as on a full disk, must not keep the machine busy.
            self._failures[key] = 2 * loop.time() - began + pause, attempts + 1, problem
            if problem != before:
                log.warning("cannot get the image %s: %s", name, problem)
        else:
            # An image that is still unusable afterward is not fetched again at once.
            self._failures = {k: v for k, v in self._failures.items() if v[2] and k != key}
            self._failures[key] = loop.time() + INTERVAL, 1, ""
            log.info("got the image %s", name)


def _lists(catalogue: Catalogue, manifest: str) -> bool:
    return any(entry.manifest.digest == manifest for entry in catalogue.images.values())


def _stamp(path: Path) -> tuple[int, int] | None:
    try:
        status = path.stat()
    except OSError:
        return None
    return status.st_ino, status.st_mtime_ns
