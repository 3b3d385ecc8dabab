"""Prints the verdicts of scenarios as they come, and then their totals."""

import asyncio
from collections import Counter

from tests.twin.shrinking import shrink
from tests.twin.verdicts import AGREES, BROKEN, DIFFERS


async def report(comparison, scenarios, shrunk=0):
    """Return the names of the scenarios that fail. At most `shrunk` of them are shrunk."""
    judged = await _judge_aloud(comparison, scenarios, "the sides")
    differing = [(each, verdict) for each, verdict in judged if verdict.outcome == DIFFERS]
    for scenario, verdict in [each for each in differing if each[0].generated][:shrunk]:
        shortest = await shrink(scenario, verdict, comparison.judge)
        print(f"\n{scenario.name}, shrunk:\n{shortest.script}\n", flush=True)
    print(totals([verdict for _, verdict in judged]))
    return [each.name for each, verdict in judged if verdict.outcome in (DIFFERS, BROKEN)]


async def report_shares(comparisons, scenarios):
    """Print the totals of each named comparison. They run at once, and so under the same load."""
    judging = (_judge_aloud(each, scenarios, name) for name, each in comparisons.items())
    for name, judged in zip(comparisons, await asyncio.gather(*judging), strict=True):
        print(f"{name}: {totals([verdict for _, verdict in judged])}")


def totals(verdicts):
    at_once = [each for each in verdicts if each.outcome == AGREES and each.runs == 1]
    others = Counter(
        "agree at a later run" if each.outcome == AGREES else each.outcome
        for each in verdicts
        if each not in at_once
    )
    share = f"{len(at_once)} of {len(verdicts)} scenarios ({len(at_once) / len(verdicts):.1%})"
    excused = sum(each.excused for each in at_once)
    rest = "".join(f"; {count} {outcome}" for outcome, count in others.most_common())
    return f"{share} agree at the first run, {excused} of them with an excuse{rest}."


async def _judge_aloud(comparison, scenarios, sides):
    judged = []
    async for scenario, verdict in comparison.judge_all(scenarios):
        judged.append((scenario, verdict))
        print(f"{scenario.name}: {sides} {verdict.outcome} (runs: {verdict.runs})", flush=True)
        if verdict.differences:
            print(f"  {verdict}", flush=True)
    return judged
