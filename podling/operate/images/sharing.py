"""What commands call to share stored images with the other machines of a cluster."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import TYPE_CHECKING, Final

from podling.aiokit.concurrency.tasks import TaskSet
from podling.aiokit.system import os_errors
from podling.cluster.errors import LauncherError
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import roster
from podling.cluster.machines.machine_messages import ImageQuery, ImageState
from podling.cluster.machines.roster import Machine
from podling.cluster.state import cluster_file
from podling.node.images import references
from podling.node.images.image_store import stored_name
from podling.node.images.shared_store import SharedStore

if TYPE_CHECKING:
    import aiohttp

REQUEST_SECONDS: Final = 8.0
INTERVAL: Final = 0.1
NAMES_PER_REQUEST: Final = 100
ONLY_A_NODE: Final = "this machine is only a node, and only one with a replica can share images"


def publish(layout: Layout, names: Sequence[str], seconds: float) -> str:
    """Share stored images, and wait until they would survive the loss of any one machine.

    Returns "" then, or on a single machine, or else a sentence that says why they would not.
    Raises LauncherError if one of them is not a packed or loaded image of this machine.
    """
    problems = _share(layout, names, seconds, one_is_enough=True)
    return f"No other machine has confirmed a copy: {'; '.join(problems)}." if problems else ""


def spread(layout: Layout, names: Sequence[str], seconds: float) -> list[str]:
    """Like `publish`, but wait for every machine, and return why any of them lacks the images."""
    return _share(layout, names, seconds, one_is_enough=False)


def withdraw(layout: Layout, images: Mapping[str, str]) -> str:
    """Stop sharing these names with these digests, or with any if that is "".

    Returns why that has failed, or "".
    """
    me, _ = machines(layout)
    if me is None:
        return ""
    return asyncio.run(_withdraw(layout, me, images)) if me.has_replica else ONLY_A_NODE


def machines(layout: Layout) -> tuple[Machine | None, list[Machine]]:
    """Return this machine, if its cluster has a roster, and the others."""
    entry = cluster_file.load(layout.cluster_file).machine if layout.roster.exists() else None
    if entry is None:
        return None, []
    known = roster.load(layout)
    return known.find(entry.uid), [each for each in known.machines if each.uid != entry.uid]


def _share(
    layout: Layout, names: Sequence[str], seconds: float, *, one_is_enough: bool
) -> list[str]:
    store, (me, others) = SharedStore(layout.image_store), machines(layout)
    held, images = store.held(), {}
    for name in (stored_name(references.parse(each)) for each in names):
        if name not in held or not held[name].is_pinned:
            raise LauncherError(f"this machine has no packed or loaded image {name}")
        images[name] = held[name].manifest.digest
    if not images:
        return []
    if me is not None and not me.has_replica:
        return [ONLY_A_NODE]
    try:
        store.offer(images)
    except OSError as error:
        raise LauncherError(os_errors.describe(error)) from None
    if me is None or not others:
        return []
    return asyncio.run(_wait(layout, [me, *others], images, seconds, one_is_enough))


async def _wait(
    layout: Layout,
    everyone: Sequence[Machine],
    images: Mapping[str, str],
    seconds: float,
    one_is_enough: bool,
) -> list[str]:
    from podling.operate.machines import agent_client  # A single machine needs no HTTP client.

    me, *others = everyone
    deadline = asyncio.get_running_loop().time() + seconds
    async with agent_client.session(layout, ADMIN) as session:
        if problem := await _confirm(session, me, images, deadline):
            return [problem]
        async with TaskSet("sharing") as running:
            tasks = [
                running.spawn(_confirm(session, each, images, deadline), name=each.name)
                for each in others
            ]
            for next_done in asyncio.as_completed(tasks):
                if not await next_done and one_is_enough:
                    return []
            return [task.result() for task in tasks if task.result()]


async def _confirm(
    session: aiohttp.ClientSession, machine: Machine, images: Mapping[str, str], deadline: float
) -> str:
    """Wait until a machine has all images on its disk. Returns why it does not, or ""."""
    from podling.operate.machines import agent_client

    waiting, is_first = dict(images), True
    while waiting:
        query = ImageQuery(dict([*waiting.items()][:NAMES_PER_REQUEST]), is_first)
        try:
            states = await agent_client.call(
                session,
                machine,
                "POST /v1/images",
                asdict(query),
                answer=dict[str, ImageState],
                timeout=REQUEST_SECONDS,
            )
        except agent_client.AgentError as error:
            return str(error)
        if problem := next((state.problem for state in states.values() if state.problem), ""):
            return f"machine {machine.name}: {problem}"
        waiting = {n: d for n, d in waiting.items() if not states.get(n, ImageState()).is_held}
        if waiting and asyncio.get_running_loop().time() >= deadline:
            return f"machine {machine.name} has not finished in time, and carries on"
        is_first = False
        await asyncio.sleep(INTERVAL if waiting else 0)
    return ""


async def _withdraw(layout: Layout, me: Machine, images: Mapping[str, str]) -> str:
    from podling.operate.machines import agent_client

    async with agent_client.session(layout, ADMIN) as session:
        try:
            await agent_client.call(
                session, me, "DELETE /v1/images", images, answer=object, timeout=REQUEST_SECONDS
            )
        except agent_client.AgentError as error:
            return str(error)
    return ""
