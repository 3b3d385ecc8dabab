"""Removes the packed images that no pod, workload, revision or release has named for a while."""

import contextlib
import re
from typing import Final

import msgspec

from podling.aiokit.timing.clock import WallClock
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import timestamps
from podling.node.images import packed_names
from podling.node.images.shared_store import SharedStore
from podling.operate.images import settling, stored_catalogue
from podling.operate.images.catalogue import Catalogue

KINDS: Final = (
    kinds.CRON_JOB,
    kinds.DEPLOYMENT,
    kinds.STATEFUL_SET,
    kinds.DAEMON_SET,
    kinds.POD_TEMPLATE,
    kinds.REPLICATION_CONTROLLER,
    kinds.JOB,
    kinds.REPLICA_SET,
    kinds.CONTROLLER_REVISION,
    kinds.POD,
)
"""Owners come first, so a name that moves to a new revision during the listing is still found."""
RELEASE: Final = "podling.io/release"
"""The label of a ConfigMap that records a release of a project."""
SOURCES: Final = (*((kind, "") for kind in KINDS), (kinds.CONFIG_MAP, RELEASE))
"""The kinds whose objects keep an image, each with its label selector."""
PAGE_SIZE: Final = 200
_NAME: Final = re.compile(
    rf"(?:{re.escape(packed_names.REGISTRY)}|{re.escape(packed_names.BUILT)})"
    r"/[\w./:-]{1,400}@sha256:[0-9a-f]{64}",
    re.IGNORECASE,
)


def names_in(content: object) -> set[str]:
    """Return the packed names anywhere in objects, also in an operator's argument or variable."""
    return set(_NAME.findall(msgspec.json.encode(content).decode()))


async def collect(client: Client, clock: WallClock, *, may_remove: bool) -> None:
    """Update the catalogue. If any listing fails, this raises `stored_catalogue.ERRORS`."""
    before = await stored_catalogue.read(client)
    if not any(map(packed_names.is_reserved, before.images)):
        return
    named, started = await _named(client), await _started(client)

    def change(current: Catalogue) -> Catalogue:
        # An image that was published during the listing must keep its new grace.
        if current != before:
            return current
        return current.collected(named, started, clock(), may_remove=may_remove)

    await stored_catalogue.edit(client, change)


async def remove_unused(client: Client, project: str) -> None:
    """Remove at once what deploys of a project have uploaded, unless something names it.

    Raises `stored_catalogue.ERRORS`.
    """
    before, named = await stored_catalogue.read(client), await _named(client)
    unused = {
        name: entry
        for name, entry in before.images.items()
        if packed_names.belongs_to(name, project)
        and entry.manifest.digest not in named
        and not entry.awaited  # A user has packed it under the same name.
    }

    def change(current: Catalogue) -> Catalogue:
        # An image that was published again during the listing has another entry.
        return current.without(
            [name for name in unused if current.images.get(name) == unused[name]]
        )

    await stored_catalogue.edit(client, change)


async def _named(client: Client) -> set[str]:
    """Return the digests of the packed images that any object keeps."""
    named = set[str]()
    for kind, selector in SOURCES:
        pages = client.pages(kind, label_selector=selector, limit=PAGE_SIZE)
        async with contextlib.aclosing(pages):
            async for page in pages:
                named.update(name.rpartition("@")[2] for name in names_in(page.items))
    return named


async def _started(client: Client) -> dict[str, float]:
    """Return when each digest last ran. Events show the pods that no listing has found."""
    started: dict[str, float] = {}
    pages = client.pages(kinds.EVENT, field_selector="reason=Pulled", limit=PAGE_SIZE)
    async with contextlib.aclosing(pages):
        async for page in pages:
            for event in page.items:
                for name in names_in(event.get("message")):
                    with contextlib.suppress(ValueError):
                        time = timestamps.parse_time(event.get("lastTimestamp") or "")
                        digest = name.rpartition("@")[2]
                        started[digest] = max(time, started.get(digest, time))
    return started


async def collect_alone(
    store: SharedStore, client: Client, clock: WallClock, *, may_remove: bool
) -> None:
    """Like `collect`, on a single machine, which has no agent to follow the catalogue."""
    await settling.settle(store, client, clock, "", may_write=True)
    await collect(client, clock, may_remove=may_remove)
    await settling.settle(store, client, clock, "", may_write=True)
