"""The program behind `scripts/mutate`, which describes its use.

mutmut's own runner copies the tree, and names modules by their paths, which the linked folders
defeat. So this takes only its operators. pytest collects the tests once. One fork learns which
lines each test runs, and each mutant then replaces the code of its function in a fork of its own.
"""

import argparse
import contextlib
import gc
import importlib
import os
import pickle
import resource
import signal
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import FunctionType

import mutant_choice
import mutant_processes
import pytest
from mutants import Mutant, Source

MEMORY_BYTES = 4 << 30


@dataclass
class Test:
    index: int
    lines: set[tuple[str, int]]
    cpu_seconds: float
    wall_seconds: float

    @property
    def seconds(self) -> float:
        """Its cost. Waiting counts little, because a busy machine makes every test wait."""
        return max(self.cpu_seconds, self.wall_seconds / 8)


def in_fork(work: Callable[[Callable[[object], None]], None]) -> tuple[bool, list]:
    """Return whether `work` came to its end, and what it passed to its argument until then."""
    # A test that is killed may leave a mount behind, which cannot be deleted.
    folder = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
    with tempfile.TemporaryFile(buffering=0) as notes, folder as scratch:
        if not (child := os.fork()):
            try:
                os.setpgid(0, 0)
                os.environ["TMPDIR"] = tempfile.tempdir = scratch
                resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES, MEMORY_BYTES))
                work(lambda note: pickle.dump(note, notes))
                os._exit(0)
            finally:
                os._exit(1)
        try:
            status = os.waitpid(child, 0)[1]
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child, signal.SIGKILL)
        notes.seek(0)
        read = []
        with contextlib.suppress(EOFError):
            while True:
                read.append(pickle.load(notes))
        return status == 0, read


class Mutation:
    """A pytest plugin that runs the tests once for each mutant."""

    def __init__(self, options: argparse.Namespace, mutants: list[Mutant]) -> None:
        self.options = options
        self.mutants = mutants
        self.pid = os.getpid()
        self.output = os.fdopen(os.dup(1), "w", buffering=1)
        self.kills: Counter[int] = Counter()
        self.statements: dict[Source, set[int]] = defaultdict(set)
        for mutant in mutants:
            self.statements[mutant.source] |= mutant.statements
        self.marks = {
            source: mutant_processes.Marks(source, statements)
            for source, statements in self.statements.items()
            if options.processes
        }

    def in_processes(self, texts: dict[Source, str]) -> contextlib.AbstractContextManager:
        if not self.options.processes:
            return contextlib.nullcontext()
        return mutant_processes.rewritten(texts)

    def say(self, line: str) -> None:
        self.output.write(line + "\n")

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo) -> None:
        """End the fork at the first failure, before pytest spends time on a traceback."""
        has_failed = call.excinfo and not call.excinfo.errisinstance(pytest.skip.Exception)
        if has_failed and os.getpid() != self.pid:
            os._exit(1)

    @pytest.hookimpl(tryfirst=True)
    def pytest_report_teststatus(self) -> tuple[str, str, str]:
        """Print no dots."""
        return "", "", ""

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed:
            raise session.Interrupted("the tests could not be collected")
        self.items = [item for item in session.items if not item.get_closest_marker("xfail")]
        for index in range(0, len(self.items), 8) if self.options.warm else ():
            self.run(index)
        self.load_sources()
        tests: list[Test] = []
        while len(tests) < len(self.items):
            with self.in_processes({source: marks.text for source, marks in self.marks.items()}):
                passed, ran = in_fork(partial(self.trace, len(tests)))
            tests += ran
            if not passed:
                self.say(
                    f"{self.items.pop(len(tests)).nodeid} fails without a mutant, and is left out"
                )
        self.mutate(tests)
        return True

    def load_sources(self) -> None:
        sources = {mutant.source for mutant in self.mutants}
        for source in sources:
            importlib.import_module(source.module_name)
        gc.unfreeze()  # Frozen functions could not be found.
        functions = defaultdict(list)
        for each in gc.get_objects():
            if type(each) is FunctionType:
                functions[each.__code__.co_filename].append(each)
        gc.freeze()
        for source in sources:
            source.load(functions)

    def run(self, index: int, following: int | None = None) -> None:
        item = self.items[index]
        item.ihook.pytest_runtest_protocol(
            item=item, nextitem=None if following is None else self.items[following]
        )

    def trace(self, first: int, note: Callable[[Test], None]) -> None:
        lines: set[tuple[str, int]] = set()
        for source, statements in self.statements.items():
            source.watch(statements, lines)
        for index in range(first, len(self.items)):
            lines.clear()
            cpu = time.process_time()
            wall = time.perf_counter()
            self.run(index)
            lines.update(*(marks.take() for marks in self.marks.values()))
            note(Test(index, lines, time.process_time() - cpu, time.perf_counter() - wall))

    def mutate(self, tests: list[Test]) -> None:
        scores: dict[str, Counter[str]] = defaultdict(Counter)
        for mutant in self.mutants:
            outcome = self.judge(mutant, self.choose(mutant, tests))
            scores[mutant_choice.package_of(mutant.source.name)][outcome] += 1
            if outcome != "killed":
                self.say(f"{outcome} {mutant.source.name}:{mutant.line}: {mutant.describe()}")
        scores["total"] = sum(scores.values(), Counter())
        for package, score in scores.items():
            self.say(
                f"{package}: {score['killed']} of {score.total() - score['invalid']} killed, "
                f"{score['survived']} survived, {score['unreached']} unreached"
            )

    def choose(self, mutant: Mutant, tests: list[Test]) -> list[Test]:
        """The tests that run the mutant's statement, with the most promising first."""
        wanted = {(mutant.source.name, line) for line in mutant.statements}
        reaching = [test for test in tests if test.lines & wanted]
        preference = 4
        if mutant.constant and not reaching:
            # Only other modules read it, so nearness is all that speaks for a test.
            reaching = tests
            preference = 1000

        def cost(test: Test) -> float:
            nearness = mutant_choice.nearness(mutant.source.name, self.items[test.index].nodeid)
            return test.seconds / (1 + self.kills[test.index]) / preference**nearness

        reaching = sorted(reaching, key=cost)
        chosen = []
        seconds = 0.0
        for test in reaching:
            seconds += test.seconds
            if seconds <= self.options.seconds or not chosen:
                chosen.append(test)
        return chosen

    def judge(self, mutant: Mutant, tests: list[Test]) -> str:
        patience = min(5, 0.5 + self.options.seconds)

        def work(note: Callable[[int], None]) -> None:
            mutant.source.plant(mutant)
            for test, following in zip(tests, [*tests[1:], None], strict=True):
                note(test.index)
                # Either signal ends the fork: one if it spins, the other if it waits forever.
                signal.setitimer(signal.ITIMER_PROF, patience + 3 * test.cpu_seconds)
                signal.setitimer(signal.ITIMER_REAL, 3 * patience + 5 * test.wall_seconds)
                self.run(test.index, following and following.index)

        if not tests:
            return "unreached"
        with self.in_processes({mutant.source: mutant.text}):
            passed, started = in_fork(work)
        if not (started or mutant.constant):
            return "invalid"
        if passed:
            return "survived"
        self.kills.update(started[-1:])
        return "killed"


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/mutate")
    parser.add_argument("files", nargs="*")
    parser.add_argument("--since")
    parser.add_argument("--periphery", action="store_true")
    parser.add_argument("--draw", type=int)
    parser.add_argument("--sample", type=int)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--seconds", type=float, default=float("inf"))
    parser.add_argument("--again", type=Path)
    parser.add_argument("--warm", action="store_true")
    parser.add_argument("--processes", action="store_true")
    parser.add_argument("--tiers", default="first_tier")
    split = [*sys.argv, "--"].index("--")
    options = parser.parse_intermixed_args(sys.argv[1:split])
    if options.processes:
        mutant_processes.check_isolation()
    gc.disable()  # Collections would take a large part of the time for parsing.
    mutants = mutant_choice.choose(options)
    gc.enable()
    gc.collect()
    if not mutants:
        parser.exit(0, "There is nothing to mutate.\n")
    tests = sys.argv[split + 1 :] or [
        f"--tiers={options.tiers}",
        *mutant_choice.find_tests(mutants),
    ]
    quiet = ["-qq", "--timeout=0", "-p", "no:cacheprovider", "-o", "console_output_style=classic"]
    # pytest would rewrite each function that has an `assert`, and `plant` would not find it.
    return pytest.main([*quiet, "--assert=plain", *tests], plugins=[Mutation(options, mutants)])


if __name__ == "__main__":
    sys.exit(main())
