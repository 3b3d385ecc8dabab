"""Chooses the mutants of a run of `scripts/mutate`, and finds their tests."""

import argparse
import os
import random
import re
import subprocess
import sys
from collections import Counter, defaultdict
from collections.abc import Container, Iterator
from pathlib import Path

from mutants import Mutant, Source

CORE = (
    "controlplane/apiserver/authentication",
    "controlplane/apiserver/authorization",
    "controlplane/apiserver/frontends/grpc",
    "controlplane/controllers",
    "controlplane/raft",
    "controlplane/replica",
    "controlplane/scheduler",
    "controlplane/store",
    "controlplane/wal",
    "node/kubelet",
    "node/network",
    "proxy/dns",
    "proxy/services",
)
PERIPHERY = (
    "controlplane/apiserver",
    "kube",
    "node/images",
    "node/runtime",
    "podling/operate",
    "podling/cluster",
    "podling/launcher",
)
"""What every cluster runs around the core. The core's parts of the API server do not count."""
PRODUCT = ("aiokit", "controlplane", "kube", "node", "podling", "proxy")
SIMULATIONS = {
    "tests/podling/tools/simulate/store": ("raft", "replica", "store", "wal"),
    "tests/podling/tools/simulate/cluster": ("controllers", "scheduler"),
}
"""The tests that run packages of the control plane without importing them."""
COMMAND_TESTS = (
    "tests/podling/cli/",
    "tests/e2e/test_backups.py",
    "tests/e2e/test_chaos.py",
    "tests/e2e/test_cluster_life.py",
    "tests/e2e/test_default_cluster.py",
    "tests/e2e/test_first_minutes.py",
    "tests/e2e/test_identity.py",
    "tests/e2e/test_images.py",
    "tests/e2e/test_secrets.py",
)
"""The tests that reach the launcher, `podling/cluster` and `podling/operate` through commands."""
ALL_LINES = range(sys.maxsize)


def choose(options: argparse.Namespace) -> list[Mutant]:
    """Return the mutants in the order of their files and lines. Each has the same chance."""
    listed: dict[tuple[str, str], set[int]] = defaultdict(set)
    report = options.again.read_text() if options.again else ""
    for name, line, description in re.findall(r"(?m)^\w+ (\S+):(\d+): (.*)$", report):
        listed[name, description].add(int(line))
    named = options.files or sorted({name for name, _ in listed})
    if options.since:
        places = _changed(options.since, named or PRODUCT)
    else:
        places = _named(named or (PERIPHERY if options.periphery else CORE))
    if options.periphery:
        places = ((name, lines) for name, lines in places if package_of(name) in PERIPHERY)
    if options.again:
        reported = {name for name, _ in listed}
        places = ((name, lines) for name, lines in places if name in reported)
    sources = [Source(name, lines) for name, lines in places if _is_written(name)]
    changes = [(source, change) for source in sources for change in source.changes]
    random.Random(options.seed).shuffle(changes)
    chosen: list[Mutant] = []
    counts: Counter[Source] = Counter()
    for source, change in changes:
        if len(chosen) == options.draw or counts[source] == options.sample:
            continue
        mutant = source.mutant(*change)
        if mutant and (not options.again or (source.name, mutant.describe()) in listed):
            chosen.append(mutant)
            counts[source] += 1
    if options.again:
        chosen = list(_nearest(chosen, listed))
    return sorted(chosen, key=lambda each: (each.source.name, each.line))


def _nearest(mutants: list[Mutant], listed: dict[tuple[str, str], set[int]]) -> Iterator[Mutant]:
    """Of equal mutants in a file, yield those nearest to the listed lines, which may have moved."""
    equals = defaultdict(list)
    for mutant in mutants:
        equals[mutant.source.name, mutant.describe()].append(mutant)
    for key, candidates in equals.items():
        for line in listed[key]:
            yield min(candidates, key=lambda mutant: abs(mutant.line - line))


def package_of(name: str) -> str:
    packages = (package for package in CORE + PERIPHERY if name.startswith(f"{package}/"))
    return next(packages, os.path.dirname(name))


def find_tests(mutants: list[Mutant]) -> list[str]:
    """Return the files that mirror a mutant's package or parent, simulate it, or import it."""
    packages = {package_of(each.source.name) for each in mutants}
    folders = [f"tests/{package}/" for package in packages if "/" in package or package == "kube"]
    folders += [f"tests/{os.path.dirname(package)}/test_" for package in packages]
    for folder, simulated in SIMULATIONS.items():
        if any(f"controlplane/{each}" in packages for each in simulated):
            folders.append(folder)
    if not packages.isdisjoint({"podling/operate", "podling/cluster", "podling/launcher"}):
        folders += COMMAND_TESTS
    modules = {each.source.module_name.rpartition(".") for each in mutants}
    imports = re.compile(
        "|".join(
            rf"from {parent}(\.| import [(\s]*(\w+,\s+)*){name}\b" for parent, _, name in modules
        )
    )
    tops = (*PRODUCT, "e2e")
    files = (file for top in tops for file in sorted(Path("tests", top).rglob("test_*.py")))
    return [
        str(file)
        for file in files
        if str(file).startswith(tuple(folders))
        or (file.parts[1] in PRODUCT and imports.search(file.read_text()))
    ]


def nearness(source: str, test: str) -> int:
    """Return how many parts of its path a source file has in common with the ID of a test."""
    mirrored = test.partition("::")[0].removeprefix("tests/").replace("/test_", "/")
    return len(Path(os.path.commonpath([source, mirrored])).parts)


def _is_written(name: str) -> bool:
    return name.endswith(".py") and not name.endswith(("_pb2.py", "_pb2_grpc.py", "__.py"))


def _named(arguments: list[str]) -> Iterator[tuple[str, Container[int]]]:
    for argument in arguments:
        name, _, span = argument.partition(":")
        ends = span.split("-")
        lines = range(int(ends[0]), int(ends[-1]) + 1) if span else ALL_LINES
        files = sorted(Path(name).rglob("*.py")) if os.path.isdir(name) else [name]
        yield from ((str(file), lines) for file in files)


def _changed(commit: str, paths: list[str]) -> Iterator[tuple[str, Container[int]]]:
    command = ["git", "diff", "--unified=0", "--no-prefix", "--diff-filter=d", commit, "--", *paths]
    for difference in subprocess.check_output(command, text=True).split("\n+++ ")[1:]:
        lines = set()
        for first, count in re.findall(r"(?m)^@@ \S+ \+(\d+),?(\d*)", difference):
            lines.update(range(int(first), int(first) + int(count or 1)))
        yield difference.partition("\n")[0], lines
