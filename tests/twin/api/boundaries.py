"""Sends every change of a specimen to both sides as a dry run, and collects the differences.

A case passes if both refuse it with the same code, or both accept it with the same result apart
from `managedFields`. Whether refusals blame the same fields is counted, but fails no test.
"""

import asyncio
from collections import Counter
from contextlib import aclosing, suppress
from itertools import filterfalse
from pathlib import Path
from random import Random

import yaml

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from tests.twin.api.changes import Change
from tests.twin.api.excuses import excuse
from tests.twin.api.responses import Response, differences, unnamed
from tests.twin.api.stages import HUNG_UP, Stage, stages
from tests.twin.sides import Side

LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
CONCURRENCY = 20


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
        self.outcomes: Counter[str] = Counter()
        self.differing: list[list[str]] = []
        """The lines that describe each case that differs."""

    async def examine(self, given: Object) -> None:
        """Try to create variants of a specimen. Then store it, and try to update it."""
        async with aclosing(stages(self._sides[1], given, is_real=False)) as ours:
            async for real in stages(self._sides[0], given, is_real=True):
                await self._walk(real, await anext(ours))

    async def _walk(self, real: Stage, ours: Stage) -> None:
        rng = Random(str(real))
        waiting = (each for each in await real.changes() if rng.random() < self._share)

        async def compare(change: Change, known: list[str]) -> list[str]:
            sent = change.applied_to(real.original)
            answer = await ours.dry_run(change.applied_to(ours.original))
            outcome, found = judge(await real.dry_run(sent), answer, sent)
            self.outcomes[outcome] += 1
            if lines := [f"{real}, {change}: {each}" for each in found if each not in known]:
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
    if real.blamed != ours.blamed:
        return "are refused with the same code, naming different fields", []
    named = "the same fields" if real.blamed else "no field"
    return f"are refused with the same code, naming {named}", []
