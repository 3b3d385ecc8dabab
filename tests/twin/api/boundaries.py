"""Sends every change of a specimen to both sides as a dry run, and collects the differences.

A case passes if both refuse it with the same code, or both accept it with the same result apart
from `managedFields`. Whether refusals blame the same fields is counted, but fails no test.
"""

import asyncio
from collections import Counter
from contextlib import suppress
from itertools import filterfalse
from pathlib import Path
from random import Random

import yaml

from podling.kube.client.transport import TransportError
from podling.kube.kinds import Kind
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.twin.api.changes import Change, Walker
from tests.twin.api.excuses import excuse
from tests.twin.api.responses import MERGE, Response, differences, send, unnamed
from tests.twin.sides import TIMEOUT, Side
from tests.waiting import until

LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
HUNG_UP = 599
"""Stands for a status code. A few invalid objects make kube-apiserver panic, which is a refusal."""
CONCURRENCY = 20
WRITTEN_LAST = {"APIService": "ServiceNotFound", "CustomResourceDefinition": "InitialNamesAccepted"}
"""The reason of the condition with which the server finishes the status of a new object."""


def specimens() -> dict[str, Object]:
    """Return the valid objects by "KIND/NAME". The files are one list, which shares anchors."""
    files = sorted(Path(__file__).with_name("specimens").glob("*.yaml"))
    listed = yaml.load("".join(each.read_text() for each in files), LOADER)
    return {f"{each['kind']}/{meta.name(each)}": each for each in listed}


class Boundaries:
    """Runs a fixed `share` of the cases of each specimen."""

    def __init__(self, sides: tuple[Side, Side], share: float) -> None:
        self._sides = sides
        self._share = share
        self._schemas: dict[str, Object] = {}
        self.outcomes: Counter[str] = Counter()
        self.differing: list[list[str]] = []
        """The lines that describe each case that differs."""

    async def examine(self, given: Object) -> None:
        """Try to create variants of a specimen. Then store it, and try to update it."""
        kind = self._sides[0].kinds[given["kind"]]
        specimen = {"apiVersion": kind.api_version, **given}
        subresources = dict(specimen.pop("subresources", {}))
        if "status" in specimen:
            subresources["status"] = {"status": specimen.pop("status")}
        group, _, version = specimen["apiVersion"].rpartition("/")
        namespace = f"{kind.kind.lower()}-{meta.name(specimen).partition('.')[0]}"
        url = Kind(group, version, kind.kind, kind.plural, kind.namespaced).path(namespace)
        await self._on_both("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        await self._walk("create", url, [specimen, specimen])
        await self._on_both("POST", url, specimen)
        url = f"{url}/{meta.name(specimen)}"
        for part, patch in subresources.items():
            stored = await self._on_both("PATCH", f"{url}/{part}", patch, MERGE)
            await self._walk(part, f"{url}/{part}", stored)
        await self._walk("update", url, await self._settled(url, kind.kind))

    async def _on_both(self, *request: object) -> list[Object]:
        return await asyncio.gather(*(side.must(*request) for side in self._sides))

    async def _settled(self, url: str, kind: str) -> list[Object]:
        async def is_settled() -> bool:
            real, ours = await self._on_both("GET", url)
            if kind in ("ValidatingAdmissionPolicy", "FlowSchema"):  # See `excuses`.
                return bool(ours["status"])
            return all(WRITTEN_LAST.get(kind, "") in str(each) for each in (real, ours))

        await until(is_settled, f"{url} has its status", seconds=TIMEOUT)
        return await self._on_both("GET", url)

    async def _walk(self, mode: str, url: str, originals: list[Object]) -> None:
        name = f"{originals[0]['kind']}/{meta.name(originals[0])}"
        walker = Walker(await self._types(originals[0]["apiVersion"]), name, mode)
        rng = Random(f"{mode} {name}")
        waiting = (each for each in walker.changes(originals[0]) if rng.random() < self._share)
        method = "POST" if mode == "create" else "PUT"

        async def compare(change: Change, known: list[str]) -> list[str]:
            bodies = [change.applied_to(each) for each in originals]
            real = await _dry_run(self._sides[0], method, url, bodies[0])
            ours = await _dry_run(self._sides[1], method, url, bodies[1])
            outcome, found = judge(real, ours, bodies[0])
            self.outcomes[outcome] += 1
            if lines := [f"{mode} {name}, {change}: {each}" for each in found if each not in known]:
                self.differing.append(lines)
                for line in filterfalse(excuse, lines):
                    print(line, flush=True)
            return found

        async def work() -> None:
            for change in waiting:
                with suppress(LookupError):  # The originals differ there, which `usual` says.
                    await compare(change, usual)

        # What differs without any change is reported once, but counts in every case.
        usual = await compare(Change(), [])
        await asyncio.gather(*(work() for _ in range(CONCURRENCY)))

    async def _types(self, api_version: str) -> Object:
        if api_version not in self._schemas:
            root = "apis" if "/" in api_version else "api"
            document = await self._sides[0].must("GET", f"/openapi/v3/{root}/{api_version}")
            self._schemas[api_version] = document["components"]["schemas"]
        return self._schemas[api_version]


def judge(real: Response, ours: Response, sent: Object) -> tuple[str, list[str]]:
    """Return the outcome of a case, and the differences that need an excuse."""
    if real.status == HUNG_UP and 400 <= ours.status < 500:
        return "are refused by Podling, while Kubernetes hangs up", []
    if real.status != ours.status:
        shown = (f"{each.status} {each.body.get('message', '')!r}" for each in (real, ours))
        return f"get {real.status} from Kubernetes, {ours.status} from Podling", [" / ".join(shown)]
    if real.status < 300:
        results = (unnamed(each.body, sent) for each in (real, ours))
        found = differences(*results, ignored=["managedFields"])
        return f"are accepted with {'different results' if found else 'the same result'}", found
    if _blamed_fields(real) != _blamed_fields(ours):
        return "are refused with the same code, naming different fields", []
    named = "the same fields" if _blamed_fields(real) else "no field"
    return f"are refused with the same code, naming {named}", []


def _blamed_fields(refusal: Response) -> set[str]:
    causes = refusal.body.get("details", {}).get("causes", ())
    return {each["field"] for each in causes if each.get("field")}


async def _dry_run(side: Side, method: str, url: str, body: Object) -> Response:
    try:
        return await send(side, method, f"{url}?dryRun=All", body)
    except TransportError:
        return Response(HUNG_UP, {"message": "the server hung up"}, [])
