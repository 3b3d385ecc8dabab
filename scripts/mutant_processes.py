"""Gets mutants into the processes that tests start, for `scripts/mutate --processes`.

That script has mounted a copy over the source folders, so the files can simply be rewritten.
"""

import ast
import contextlib
import mmap
import os
import signal
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from mutants import Source

from podling.node.runtime.shim import process_table

PROBE = """
try:
    with open({marks!r}, "r+b") as _file:
        _marks = __import__("mmap").mmap(_file.fileno(), 0)
except OSError:
    _marks = {{}}
def _reach(line):
    _marks[line] = 1
"""
"""Shared memory still works after a process has closed its files or changed its root."""


class Marks:
    """The statements of a source file that other processes have run."""

    def __init__(self, source: Source, statements: set[int]) -> None:
        self._name = source.name
        self._statements = statements
        with tempfile.NamedTemporaryFile(delete=False) as file:
            file.truncate(len(source.text))
            self._memory = mmap.mmap(file.fileno(), 0)
        tree = source.with_probes(statements)
        start = 2 if "\nfrom __future__" in source.text else 1  # After the docstring.
        tree.body[start:start] = ast.parse(PROBE.format(marks=file.name)).body
        self.text = ast.unparse(tree)
        """The source with the probes that leave these marks."""

    def take(self) -> Iterator[tuple[str, int]]:
        for line in self._statements:
            if self._memory[line]:
                self._memory[line] = 0
                yield self._name, line


@contextlib.contextmanager
def rewritten(texts: dict[Source, str]) -> Iterator[None]:
    """Give new processes other code."""
    try:
        for source, text in texts.items():
            _write(source, text)
        yield
    finally:
        _end_orphans()
        for source in texts:
            _write(source, source.text)


def _end_orphans() -> None:
    """End what tests have left behind, which the run's first process has adopted."""
    while orphans := set(process_table.children(1)) - {os.getpid()}:
        for pid in orphans:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


def check_isolation() -> None:
    if os.getppid() != 1 or not os.path.ismount("podling"):
        sys.exit("--processes needs root, and must be started by scripts/mutate")


def _write(source: Source, text: str) -> None:
    Path(source.name).write_text(text)
    # Byte-code counts as current if the size and the second are the same.
    Path(source.module.__cached__).unlink(missing_ok=True)
