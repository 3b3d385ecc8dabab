"""Reads what the status of a project needs, with an administrator's client."""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial
from http import HTTPStatus
from typing import Final

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.timing.clock import WallClock
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from podling.deploy.live import CLAIM, Live
from podling.deploy.rollouts.project_objects import look
from podling.deploy.status import certificates, copies, findings, report, standing
from podling.deploy.status.report import Report, SetAside, Standing
from podling.diagnosis import local_volumes, volume_picture
from podling.diagnosis.facts import LISTED, Answer, Facts, Question
from podling.diagnosis.pods import nodes
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.kinds import Kind
from podling.kube.objects import meta, timestamps, volumes
from podling.kube.objects.meta import Object
from podling.launcher.checks import applications, questions
from podling.operate.project_backups.switches import Switches
from podling.operate.uploads.retained_volumes import RetainedVolumes

COPIES_SECONDS: Final = 15.0
_OF_THE_PROJECT: Final = [*{*standing.NEEDED, *(each for each in LISTED if each.namespaced)}]


class Gathering:
    """Methods return None if nothing is deployed, and raise ApiError, TransportError and
    ProjectError.
    """

    def __init__(self, layout: Layout, client: Client, clock: WallClock, project: str) -> None:
        self._layout = layout
        self._client = client
        self._clock = clock
        self._project = project

    async def standing(self) -> Standing | None:
        live = await look(self._client, self._project, standing.NEEDED)
        return await in_own_thread(standing.of, live, self._clock())

    async def report(self) -> Report | None:
        live = await look(self._client, self._project, _OF_THE_PROJECT)
        facts = Facts(await self._objects(live), self._clock(), self._machines())
        silent, diagnosis, picture = await asyncio.gather(
            questions.silent_nodes(self._client, facts),
            questions.diagnosed(facts, self._answer, in_own_thread),
            self._copies(facts),
        )
        down = sorted({*silent, *map(meta.name, filter(nodes.is_down, facts.all(kinds.NODE)))})
        if (found := await in_own_thread(standing.of, live, facts.now, down)) is None:
            return None
        origin = found.release.summary.origin
        is_compose = origin is not None and origin.kind == "compose file"
        for_user = partial(findings.for_user, live=live, is_compose=is_compose)
        verdict = picture["verdict"].removesuffix("; see: podling volume list")
        is_checked = picture["isChecked"]
        return Report(
            found,
            [*map(for_user, diagnosis.findings)],
            [*certificates.of(live, facts.now)],
            [*map(_volume, picture["volumes"])],
            verdict if is_checked else "",
            down,
            [*diagnosis.not_checked, *([] if is_checked else [verdict])],
            await self._set_aside(),
            await self._is_restoring(),
        )

    async def _set_aside(self) -> list[SetAside]:
        found = await RetainedVolumes(self._client, self._project, sees_all=False).listed()
        return [
            SetAside(each.claim, each.name, timestamps.format_time(each.until))
            for each in found
            if each.until
        ]

    async def _is_restoring(self) -> bool:
        namespace = await self._client.get(kinds.NAMESPACE, self._project)
        return await Switches(self._client, namespace).is_under_way()

    async def _objects(self, live: Live) -> Mapping[Kind, Sequence[Object]]:
        """Return the objects for the diagnosis, of which none belongs to another project."""
        objects = {kind: live.all(kind) for kind in LISTED}
        for kind in (it for it in LISTED if not it.namespaced and it != kinds.NAMESPACE):
            objects[kind] = (await self._client.list(kind)).items
        claims = live.all(CLAIM)
        objects[kinds.PERSISTENT_VOLUME] = [
            each
            for each in objects[kinds.PERSISTENT_VOLUME]
            if each["spec"].get("claimRef") and any(volumes.belongs_to(each, it) for it in claims)
        ]
        return objects

    def _machines(self) -> Mapping[str, str]:
        file = self._layout.cluster_file
        if not file.exists():
            return {}
        cluster = cluster_file.load(file)
        here = cluster.machine.name if cluster.machine else ""  # The user is somewhere else.
        known = applications.machines(self._layout, cluster)
        return {node: machine or here for node, machine in known.items()}

    async def _answer(self, question: Question) -> Answer:
        if allowed := findings.scoped(question, self._project):
            return await questions.answer(self._client, allowed)
        return Answer(HTTPStatus.NOT_FOUND, b"")

    async def _copies(self, facts: Facts) -> Object:
        own = local_volumes.among(facts.all(kinds.PERSISTENT_VOLUME), facts.all(CLAIM))
        try:
            async with asyncio.timeout(COPIES_SECONDS):
                return await in_own_thread(
                    partial(copies.picture, self._layout, own, is_whole=False)
                )
        except TimeoutError:
            return volume_picture.not_checked(own, "the machines did not answer in time")


def _volume(row: Object) -> report.Volume:
    notes = [
        f"{each} (this takes an administrator)" if "podling " in each else each
        for each in row["notes"]
    ]
    return report.Volume(
        meta.split_key(row["claim"])[1] or row["name"],
        row["place"],
        row["tone"],
        row["copy"],
        notes,
        row["lastBackup"],
        row["lastProjectBackup"],
    )
