"""Compares the controllers and the scheduler, and prints what differs."""

import argparse
import asyncio
import re
import signal
import sys

from tests import referee
from tests.twin import generator, sides
from tests.twin.comparison import PARALLEL, RUNS, comparing
from tests.twin.report import report, report_shares
from tests.twin.scenarios import written


def seeds(text):
    ranges = [part.split("-") for part in text.split(",")]
    return [seed for ends in ranges for seed in range(int(ends[0]), int(ends[-1]) + 1)]


async def compare(scenarios, options):
    candidate = sides.real_cluster if options.real_twice else sides.podling_cluster
    async with comparing(candidate, options.parallel, options.runs) as comparison:
        return await report(comparison, scenarios, shrunk=options.shrink)


async def measure(scenarios, options):
    async with (
        comparing(sides.podling_cluster, options.parallel, runs=1) as ours,
        comparing(sides.real_cluster, options.parallel, runs=1) as control,
    ):
        pairs = {"Kubernetes and Podling": ours, "Kubernetes and Kubernetes": control}
        await report_shares(pairs, scenarios)


def main():
    parser = argparse.ArgumentParser("python -m tests.twin", description=__doc__)
    parser.add_argument("--only", default="", metavar="REGEX", help="the written scenarios to run")
    parser.add_argument("--seeds", type=seeds, help="run generated scenarios, such as 7,20-29")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--real-twice", action="store_true", help="compare Kubernetes with itself")
    mode.add_argument(
        "--measure",
        action="store_true",
        help="run each scenario once, and count how often Podling and a second Kubernetes agree",
    )
    parser.add_argument("--parallel", type=int, default=PARALLEL, help="scenarios at a time")
    parser.add_argument("--runs", type=int, default=RUNS, help="most runs of a scenario")
    parser.add_argument("--shrink", type=int, default=3, help="most scenarios to shrink")
    options = parser.parse_args()
    if not referee.PROGRAMS:
        parser.error(f"${referee.VARIABLE} must name the directory of the real programs")
    scenarios = [each for each in written() if re.search(options.only, each.name)]
    if options.seeds:
        scenarios = [generator.scenario(seed) for seed in options.seeds]
    if not scenarios:
        parser.error("no scenario has such a name")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    command = measure if options.measure else compare
    return bool(asyncio.run(command(scenarios, options)))


if __name__ == "__main__":
    sys.exit(main())
