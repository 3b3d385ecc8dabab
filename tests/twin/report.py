"""Prints the verdicts of scenarios as they come."""

from collections import Counter

from tests.twin.shrinking import shrink
from tests.twin.verdicts import AGREES, DIFFERS, RACES


async def report(comparison, scenarios, shrunk=0):
    """Return the names of the scenarios that differ. At most `shrunk` of them are shrunk."""
    outcomes = Counter()
    repeated = 0
    differing = []
    async for scenario, verdict in comparison.judge_all(scenarios):
        outcomes[verdict.outcome] += 1
        print(f"{scenario.name}: the sides {verdict.outcome} (runs: {verdict.runs})", flush=True)
        if verdict.differences:
            print(f"  {verdict}", flush=True)
        if verdict.outcome == DIFFERS:
            differing.append((scenario, verdict))
        elif verdict.outcome == AGREES and verdict.runs > 1:
            repeated += 1
    for scenario, verdict in [each for each in differing if each[0].generated][:shrunk]:
        shortest = await shrink(scenario, verdict, comparison.judge)
        print(f"\n{scenario.name}, shrunk:\n{shortest.script}\n", flush=True)
    print(
        f"{outcomes[AGREES]} of {len(scenarios)} scenarios agree ({repeated} on a repeat), "
        f"{outcomes[RACES]} {RACES}, and {outcomes[DIFFERS]} {DIFFERS}."
    )
    return [scenario.name for scenario, _ in differing]
