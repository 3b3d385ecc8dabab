"""Reduces a generated scenario that differs to a short one that differs in the same place."""

import asyncio
from dataclasses import replace

from tests.twin.scripts import Script
from tests.twin.verdicts import DIFFERS

RUNS = 2
"""A second run keeps most races from taking the place of the fault."""


async def shrink(scenario, verdict, judge):
    """Return a scenario from which no single step or optional field can be left out."""
    places = {each.place for each in verdict.differences}
    script = Script(scenario.script.calls[: verdict.step])
    while True:
        scripts = list(script.smaller())
        trials = (judge(replace(scenario, script=each), RUNS) for each in scripts)
        differing = [
            Script(tried.calls[: found.step])
            for tried, found in zip(scripts, await asyncio.gather(*trials), strict=True)
            if found.outcome == DIFFERS and places & {each.place for each in found.differences}
        ]
        if not differing:
            return replace(scenario, script=script)
        script = min(differing, key=lambda each: (len(each.calls), len(str(each))))
