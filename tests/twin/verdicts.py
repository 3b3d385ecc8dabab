"""Tells Podling's faults from races, given several runs of a scenario on both sides."""

import itertools
from typing import NamedTuple

from tests.twin.excuses import RETRIED_RUN, is_excused
from tests.twin.views import Difference, differences

AGREES = "agree"
RACES = "differ only in fields that vary between Kubernetes' own runs"
KNOWN = "end at a documented difference"
DIFFERS = "differ"
BROKEN = "end with an error or a timeout"


class Run(NamedTuple):
    """The views of both sides after each step. A run ends with the first step that differs."""

    real: list
    ours: list


class Verdict(NamedTuple):
    outcome: str
    runs: int
    step: int
    """The number of the step that showed `differences`, counted from 1."""
    differences: list[Difference]
    """What is wrong if the outcome is DIFFERS, and otherwise what differed in the first run."""
    excused: bool = False
    """Whether the run that agrees needed an excuse."""

    def __str__(self):
        lines = [f"after step {self.step}, as Kubernetes / the other side:"]
        lines += [str(each)[:600] for each in self.differences[:12]]
        return "\n    ".join(lines)


def unexcused(real, ours, steps):
    return [each for each in differences(real, ours) if not is_excused(each, steps)]


def decide(steps, runs):
    """A scenario agrees if one whole run does. It races if, in one run, all that differs has also
    differed between two runs of the real programs, at that step or before.
    """
    found = [unexcused(run.real[-1], run.ours[-1], steps[: len(run.real)]) for run in runs]
    if not all(found):
        agreeing = runs[found.index([])]
        excused = agreeing.real != agreeing.ours
        return Verdict(AGREES, len(runs), len(runs[0].real), found[0], excused)
    verdicts = []
    for run, differing in zip(runs, found, strict=True):
        if any(RETRIED_RUN.covers(each, steps[: len(run.real)]) for each in differing):
            return Verdict(KNOWN, len(runs), len(run.real), differing)
        racing = _racing_places(runs, len(run.real))
        lasting = [each for each in differing if each.place not in racing]
        if not lasting:
            return Verdict(RACES, len(runs), len(runs[0].real), found[0])
        verdicts.append(Verdict(DIFFERS, len(runs), len(run.real), lasting))
    return max(verdicts, key=lambda each: (each.step, -len(each.differences)))


def _racing_places(runs, step):
    return {
        difference.place
        for first, second in itertools.combinations(runs, 2)
        for views in zip(first.real[:step], second.real, strict=False)
        for difference in differences(*views)
    }
