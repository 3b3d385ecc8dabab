#!/usr/bin/env python3
"""Benchmark how long `podling up` takes until everything is Ready, and `podling down`.

    benchmarks/up.py [--runs 5] [--replicas 3] [--nodes 3]

Each run creates a cluster without a warm fork server, stops it, restarts it with its data, and
purges it. It then creates two more with a warm fork server: one of the same size, and one with a
single replica and node, as tests use. The first run is not counted, because it compiles bytecode
and fills the page cache.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from measuring import report

SECONDS_MAX = 120.0


class Stopwatch:
    """Runs and times `podling` commands on one cluster directory."""

    def __init__(self, folder: Path, surroundings: str) -> None:
        """Only commands with the same `surroundings` value share a warm fork server."""
        self._command = [str(Path(sys.executable).with_name("podling")), "--dir", str(folder)]
        self._environment = os.environ | {"LC_BENCHMARK": surroundings}
        # Some images set this, which would make every command recompile its modules.
        self._environment.pop("PYTHONDONTWRITEBYTECODE", None)

    def __call__(self, *arguments: str) -> float:
        began = time.perf_counter()
        done = subprocess.run(
            [*self._command, *arguments],
            env=self._environment,
            capture_output=True,
            text=True,
            timeout=SECONDS_MAX,
            check=False,
        )
        taken = time.perf_counter() - began
        if done.returncode:
            raise SystemExit(f"podling {' '.join(arguments)} failed:\n{done.stdout}{done.stderr}")
        return taken


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--replicas", default="3")
    parser.add_argument("--nodes", default="3")
    options = parser.parse_args()
    size = ("--replicas", options.replicas, "--nodes", options.nodes)
    steps = [("podling up, a new cluster", ("up", *size)), ("podling down", ("down",))]
    steps += [("podling up, the same again", ("up",)), ("", ("down", "--purge"))]
    steps += [("podling up, the next cluster", ("up", *size)), ("", ("down", "--purge"))]
    steps += [("the next, of one replica and node", ("up", "--replicas=1", "--nodes=1"))]
    times: dict[str, list[float]] = {name: [] for name, _ in steps if name}
    for run in range(options.runs + 1):
        with tempfile.TemporaryDirectory(prefix="podling-") as scratch:
            podling = Stopwatch(Path(scratch) / "c", f"{os.getpid()}-{run}")
            try:
                taken = [podling(*command) for _, command in steps]
            finally:
                podling("down", "--purge")
        if run:
            for (name, _), seconds in zip(steps, taken, strict=True):
                if name:
                    times[name].append(seconds)
    for name, _ in steps:
        if name:
            report(name, times[name], "s")


if __name__ == "__main__":
    main()
