"""The program behind `scripts/mutate`, which describes its use.

mutmut's own runner copies the tree, and names modules by their paths, which the linked folders
defeat. So this takes only its operators. pytest collects the tests once. One fork learns which
lines each test runs, and each mutant then replaces the code of its function in a fork of its own.
"""

import argparse
import ast
import contextlib
import difflib
import gc
import importlib
import inspect
import os
import pickle
import random
import re
import resource
import signal
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from types import CodeType, FunctionType

import libcst as cst
import libcst.matchers as match
import pytest
from libcst.metadata import MetadataWrapper, WhitespaceInclusivePositionProvider
from mutmut.mutation.mutators import mutation_operators

MEMORY_BYTES = 4 << 30
NOISY_OPERATORS = {"argument.removal", "assignment", "match", "string.lower", "string.upper"}
"""Nearly all of their mutants crash at once, or repeat another one."""
LEFT_ALONE = (cst.Annotation, cst.Assert, cst.Decorator, cst.Parameters, cst.Raise)
LOGGING = match.Call(match.Attribute(match.Name("log") | match.Name("logger")))
OPPOSITES = {"any": "all", "all": "any", "min": "max", "max": "min"}


def slips(node: cst.CSTNode) -> Iterator[tuple[cst.CSTNode, cst.CSTNode]]:
    """What mutmut lacks: a forgotten check, step or half of a condition, and a wrong built-in."""
    match node:
        case cst.If():
            yield node.test, cst.Name("False")
        case cst.CompIf():
            yield node.test, cst.Name("True")
        case cst.BooleanOperation():
            for half in (node.left, node.right):
                yield node, half.with_changes(lpar=[cst.LeftParen()], rpar=[cst.RightParen()])
        case cst.Expr() if match.findall(node, match.Name("super")):
            # Code can only be replaced by code with the same closure, which this name keeps.
            yield node, cst.Expr(cst.Name("super"))
        case (
            cst.Expr(value=cst.Call() | cst.Await() | cst.Yield())
            | cst.Del()
            | cst.Assign(targets=[cst.AssignTarget(target=cst.Attribute() | cst.Subscript())])
        ):
            yield node, cst.Pass()
        case cst.Name(value=name) if name in OPPOSITES:
            yield node, cst.Name(OPPOSITES[name])


def changes(node: cst.CSTNode) -> Iterator[tuple[cst.CSTNode, cst.CSTNode]]:
    """Yield parts of a tree, each with a replacement. Messages and the log stay as they are."""
    is_message = isinstance(node, cst.SimpleString) and " " in node.value
    is_logging = isinstance(node, cst.Expr) and match.matches(node.value, LOGGING)
    if is_message or is_logging or isinstance(node, LEFT_ALONE):
        return
    for kind, name, operator in mutation_operators:
        if isinstance(node, kind) and name not in NOISY_OPERATORS:
            yield from ((node, replacement) for replacement in operator(node))
    yield from slips(node)
    for child in node.children:
        yield from changes(child)


def outer_functions(code: CodeType) -> Iterator[CodeType]:
    """The functions and methods of a module, in the order of their definitions."""
    for inner in code.co_consts:
        if isinstance(inner, CodeType) and not inner.co_name.startswith("<"):
            yield from [inner] if inner.co_flags & inspect.CO_NEWLOCALS else outer_functions(inner)


@dataclass
class Mutant:
    text: str
    line: int
    lines_to_run: set[int]
    constant: str = ""


class Source:
    """A file to mutate, and the module that was imported from it."""

    def __init__(self, argument: str) -> None:
        self.name, _, span = argument.partition(":")
        self.first = int(span.split("-")[0] or 1)
        self.last = int(span.split("-")[-1] or sys.maxsize)
        parts = Path(self.name).with_suffix("").parts
        self.module = importlib.import_module(
            ".".join(("podling", *parts[parts[0] == "podling" :]))
        )
        self.path = self.module.__file__
        self.text = Path(self.path).read_text()
        self.code = compile(self.text, self.path, "exec")
        self.functions = [
            each
            for each in gc.get_objects()
            if type(each) is FunctionType and each.__code__.co_filename == self.path
        ]

    def mutants(self) -> Iterator[Mutant]:
        tree = cst.parse_module(self.text)
        wrapper = MetadataWrapper(tree, unsafe_skip_copy=True)
        spans = wrapper.resolve(WhitespaceInclusivePositionProvider)
        statements = [each for each in ast.walk(ast.parse(self.text)) if isinstance(each, ast.stmt)]
        lines = self.text.splitlines(keepends=True)
        for node, replacement in changes(tree):
            line = spans[node].start.line
            if not self.first <= line <= self.last:
                continue
            end = spans[node].end
            head = "".join(lines[: line - 1]) + lines[line - 1][: spans[node].start.column]
            tail = "".join(lines[end.line - 1 :])[end.column :]
            text = head + tree.code_for_node(replacement) + tail
            around = [each for each in statements if each.lineno <= line <= each.end_lineno]
            if any(isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef) for each in around):
                yield Mutant(text, line, set(range(around[-1].lineno, line + 1)))
            elif constant := assigned_name(around[0]):
                uses = {number for number, each in enumerate(lines, 1) if constant in each}
                yield Mutant(text, line, uses, constant)

    def describe(self, mutant: Mutant) -> str:
        versions = (list(map(str.strip, each.splitlines())) for each in (self.text, mutant.text))
        difference = list(difflib.unified_diff(*versions, n=0))[2:]
        old, new = (" ".join(line[1:] for line in difference if line[0] == sign) for sign in "-+")
        return f"{old}  =>  {new}"

    def plant(self, mutant: Mutant) -> None:
        if mutant.constant:
            self._plant_constant(mutant.constant, mutant.text)
            return
        mutated = outer_functions(compile(mutant.text, self.path, "exec"))
        for original, changed in zip(outer_functions(self.code), mutated, strict=True):
            for function in self.functions:
                if function.__code__ == original and original.co_freevars == changed.co_freevars:
                    function.__code__ = changed

    def _plant_constant(self, name: str, text: str) -> None:
        original = getattr(self.module, name)
        body = [each for each in ast.parse(text).body if assigned_name(each) == name]
        exec(compile(ast.Module(body, []), self.path, "exec"), vars(self.module))  # noqa: S102
        for module_name, module in list(sys.modules.items()):
            if (
                module_name.startswith(("podling.", "tests."))
                and vars(module).get(name) is original
            ):
                setattr(module, name, getattr(self.module, name))


def assigned_name(statement: ast.stmt) -> str:
    match statement:
        case ast.Assign(targets=[ast.Name(name)]) | ast.AnnAssign(target=ast.Name(name)):
            return name
    return ""


@dataclass
class Test:
    index: int
    lines: set[tuple[str, int]]
    cpu_seconds: float
    wall_seconds: float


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

    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.pid = os.getpid()
        self.again = None
        if options.again:
            self.again = set(re.findall(r"(?m)^\w+ (\S+):\d+: (.*)$", options.again.read_text()))
        self.output = os.fdopen(os.dup(1), "w", buffering=1)
        self.kills: Counter[int] = Counter()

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
        for index in range(len(self.items)) if self.options.warm else ():
            self.run(index)
        gc.unfreeze()  # Frozen functions could not be found.
        sources = [Source(argument) for argument in self.options.files]
        gc.freeze()
        passed, tests = in_fork(lambda note: self.trace({each.path for each in sources}, note))
        if not passed:
            pytest.exit(f"{self.items[len(tests)].nodeid} fails without a mutant", 1)
        for source in sources:
            self.mutate(source, tests)
        return True

    def run(self, index: int, following: int | None = None) -> None:
        item = self.items[index]
        item.ihook.pytest_runtest_protocol(
            item=item, nextitem=None if following is None else self.items[following]
        )

    def trace(self, paths: set[str], note: Callable[[Test], None]) -> None:
        lines = set()

        def tracer(frame, event, argument):
            if frame.f_code.co_filename not in paths:
                return None
            lines.add((frame.f_code.co_filename, frame.f_lineno))
            return tracer

        threading.settrace(tracer)
        for index in range(len(self.items)):
            lines.clear()
            cpu = time.process_time()
            wall = time.perf_counter()
            sys.settrace(tracer)
            self.run(index)
            sys.settrace(None)
            note(Test(index, lines, time.process_time() - cpu, time.perf_counter() - wall))

    def mutate(self, source: Source, tests: list[Test]) -> None:
        mutants = list(source.mutants())
        count = min(self.options.sample or len(mutants), len(mutants))
        chosen = random.Random(self.options.seed).sample(mutants, count)
        outcomes: Counter[str] = Counter()
        for mutant in sorted(chosen, key=lambda each: each.line):
            change = source.describe(mutant)
            if self.again is not None and (source.name, change) not in self.again:
                continue
            outcome = self.judge(source, mutant, self.choose(source, mutant, tests))
            outcomes[outcome] += 1
            if outcome != "killed":
                self.say(f"{outcome} {source.name}:{mutant.line}: {change}")
        counts = ", ".join(
            f"{outcomes[each]} {each}" for each in ("killed", "survived", "unreached")
        )
        self.say(f"{source.name} has {len(mutants)} mutants; of {outcomes.total()} tried, {counts}")

    def choose(self, source: Source, mutant: Mutant, tests: list[Test]) -> list[Test]:
        """The tests that run the mutant's line, with the most promising first."""
        wanted = {(source.path, line) for line in mutant.lines_to_run}
        reaching = [test for test in tests if test.lines & wanted]
        if mutant.constant and not reaching:
            reaching = tests  # Only other modules read it.
        reaching = sorted(
            reaching, key=lambda test: test.cpu_seconds / (1 + self.kills[test.index])
        )
        chosen = []
        seconds = 0.0
        for test in reaching:
            seconds += test.cpu_seconds
            if seconds <= self.options.seconds or not chosen:
                chosen.append(test)
        return chosen

    def judge(self, source: Source, mutant: Mutant, tests: list[Test]) -> str:
        def work(note: Callable[[int], None]) -> None:
            source.plant(mutant)
            for test, following in zip(tests, [*tests[1:], None], strict=True):
                note(test.index)
                # Either signal ends the fork: one if it spins, the other if it waits forever.
                signal.setitimer(signal.ITIMER_PROF, 2 + 3 * test.cpu_seconds)
                signal.setitimer(signal.ITIMER_REAL, 20 + 5 * test.wall_seconds)
                self.run(test.index, following and following.index)

        if not tests:
            return "unreached"
        passed, started = in_fork(work)
        if not (started or mutant.constant):
            return "invalid"
        if passed:
            return "survived"
        self.kills.update(started[-1:])
        return "killed"


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/mutate")
    parser.add_argument("files", nargs="+")
    parser.add_argument("--sample", type=int)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--seconds", type=float, default=float("inf"))
    parser.add_argument("--again", type=Path)
    parser.add_argument("--warm", action="store_true")
    split = sys.argv.index("--")
    plugin = Mutation(parser.parse_args(sys.argv[1:split]))
    quiet = ["-qq", "--timeout=0", "-p", "no:cacheprovider", "-o", "console_output_style=classic"]
    # pytest would rewrite each function that has an `assert`, and `plant` would not find it.
    return pytest.main([*quiet, "--assert=plain", *sys.argv[split + 1 :]], plugins=[plugin])


if __name__ == "__main__":
    sys.exit(main())
