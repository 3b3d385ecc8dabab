"""Brings the names in a machine's store and the cluster's catalogue into agreement."""

import asyncio
import contextlib
from collections.abc import Mapping
from dataclasses import dataclass

from podling.aiokit.timing.clock import WallClock
from podling.kube.client.client import Client
from podling.node.images import packed_names
from podling.node.images.shared_store import COPY, ENTERED, OFFERED, Held, SharedStore
from podling.operate.images import stored_catalogue
from podling.operate.images.catalogue import FIRST_GRACE, GRACE, Catalogue, CatalogueError, Entry


@dataclass(frozen=True, slots=True)
class Settled:
    catalogue: Catalogue
    refused: Mapping[str, str]
    """Why offered images were not entered, by name."""


async def settle(
    store: SharedStore, client: Client, clock: WallClock, machine: str, *, may_write: bool
) -> Settled:
    """Enter what the store offers, and drop what the cluster has removed.

    `machine` is "" on a single machine, whose loaded images stay offered until it has an agent.
    Raises `stored_catalogue.ERRORS`.
    """
    loop = asyncio.get_running_loop()
    # Before the catalogue is read, so that a name that is offered meanwhile is not dropped.
    held = {name: each for name, each in store.held().items() if each.mark}
    if not machine:
        held = {name: each for name, each in held.items() if packed_names.is_reserved(name)}
    images = await loop.run_in_executor(None, store.images) if held and may_write else []
    platforms = {image.manifest.digest: image.config.platform for image in images}
    intact = {name: each for name, each in held.items() if each.manifest.digest in platforms}
    refused: dict[str, str] = {}

    def enter(catalogue: Catalogue) -> Catalogue:
        refused.clear()
        for name, each in intact.items():
            if _is_to_enter(name, each, catalogue):
                expires = int(clock()) + _grace(each) if packed_names.is_reserved(name) else 0
                platform = platforms[each.manifest.digest]
                entry = Entry(each.manifest, machine, platform, expires, each.awaited)
                try:
                    catalogue = catalogue.adding(name, entry)
                except CatalogueError as error:
                    refused[name] = str(error)
        return catalogue

    catalogue = await stored_catalogue.edit(client, enter)
    if entered := [(n, h) for n, h in intact.items() if h.mark == OFFERED and n not in refused]:
        await loop.run_in_executor(None, store.note_entered, entered)
    if gone := [(n, h) for n, h in held.items() if _follows(n, h) and catalogue.was_removed(n)]:
        with contextlib.suppress(FileNotFoundError):  # A node has swept the same files.
            await loop.run_in_executor(None, store.drop, gone)
    return Settled(catalogue, refused)


def _grace(held: Held) -> int:
    """A deploy names its code at once. After a restore, nobody knows what the code was for."""
    return GRACE if held.mark == OFFERED and not held.awaited else FIRST_GRACE


def _is_to_enter(name: str, held: Held, catalogue: Catalogue) -> bool:
    if held.mark == OFFERED:
        return True
    is_forgotten = name not in catalogue.images and not catalogue.was_removed(name)
    return is_forgotten and (held.mark == ENTERED or packed_names.is_reserved(name))


def _follows(name: str, held: Held) -> bool:
    """Whether a name goes when the cluster removes it. What a machine has loaded stays there."""
    return held.mark == COPY or (held.mark == ENTERED and packed_names.is_reserved(name))
