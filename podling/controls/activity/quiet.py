"""Serves `/podling/v1/quiet`, which responds once no object has changed for a period."""

import asyncio
from typing import Annotated

from msgspec import Meta, Struct

from podling.controlplane.apiserver.api_core import ApiCore
from podling.controlplane.apiserver.request.messages import ApiRequest, ApiResponse, json_response
from podling.controlplane.apiserver.rest import controls
from podling.controlplane.apiserver.watch_cache.kind_cache import TooOld
from podling.controls.activity.changes import Changes, describe
from podling.controls.surroundings import Surroundings
from podling.kube.objects import errors

POLL_SECONDS = 0.025
Seconds = Annotated[float, Meta(gt=0, le=600)]


class Wish(Struct, frozen=True, rename="camel", forbid_unknown_fields=True):
    seconds: Seconds = 1.0
    timeout_seconds: Seconds = 10.0
    namespace: str = ""
    ignore: Annotated[tuple[str, ...], Meta(max_length=100)] = ()

    def __post_init__(self) -> None:
        if self.seconds > self.timeout_seconds:
            raise ValueError("the quiet period must not be longer than the timeout")


async def handle(
    core: ApiCore, surroundings: Surroundings, request: ApiRequest, rest: str
) -> ApiResponse:
    if request.method != "POST" or rest:
        raise errors.MethodNotAllowed(verb=request.method)
    wish, clock = controls.decode(request, Wish), surroundings.clock
    changes = Changes(wish.namespace, wish.ignore)
    await core.lists.refresh()
    revision = core.cache.revision
    began = changed = clock()
    while True:
        await asyncio.sleep(POLL_SECONDS)
        now = clock()
        if now - changed >= wish.seconds:
            await core.lists.refresh()  # A replica that is cut off would see no change.
        since, revision = revision, core.cache.revision
        if await _collect(core, since, revision, changes):
            changed = clock()
        elif now - changed >= wish.seconds:
            return json_response({"quiet": True, "busy": [], "message": ""})
        if now - began >= wish.timeout_seconds:
            busy = changes.busiest()
            head = f"no quiet period of {wish.seconds:g} s within {wish.timeout_seconds:g} s:"
            message = "\n  ".join((head, *map(describe, busy)))
            return json_response({"quiet": False, "busy": busy, "message": message})


async def _collect(core: ApiCore, since: int, until: int, changes: Changes) -> bool:
    """Tally the changes between two revisions, and return whether any of them counts."""
    counts, turn = False, core.heavy.turn()
    stored = {each.storage_prefix: each.stored for each in core.catalogue if each.is_stored}
    for prefix, resource in stored.items():
        if not core.cache.holds(prefix):
            continue
        try:
            found = core.cache.of(resource).since(since)
        except TooOld:  # The kind is new, or has changed more than its window holds.
            counts = True
            continue
        for change in found:
            if change.revision <= until:
                await turn.step()
                old, new = (
                    each.decode() if each else None for each in (change.before, change.after)
                )
                counts |= changes.add(resource.kind, old, new)
    return counts
