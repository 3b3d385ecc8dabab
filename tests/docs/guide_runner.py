"""Follows a guide as a reader would: saves its files, types its commands, compares the output.

* A block that starts with a comment such as `# web.yaml` is saved under that name.
* In a `console` block, `$ ` starts a command, which must succeed. Each line after it must appear
  in its output, apart from what differs between runs (`VARYING`); `...` stands for anything.
* A command whose output shows a finding, or starts a line with `Error:`, must exit with 1 instead.
* The verdict `passed` may be missing only if the command has measured that the machine starved.
* Other blocks are illustrations.
"""

import re
import shlex
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.waiting import eventually

BLOCK = re.compile(r"^```(\w+)\n(.*?)^```$", re.DOTALL | re.MULTILINE)
FILE_NAME = re.compile(r"# ([\w/-]+\.\w+)\n")
COMMAND = re.compile(r"^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)", re.MULTILINE)
QUERY = re.compile(r"curl |grep |podling status|kubectl (get|logs) |kubectl exec \S+ -- pwd")
"""Commands that change nothing. They are repeated until the cluster has caught up."""
VARYING = {
    "REPORT": r"\S*/podling-(drill|explore)-\S+",
    "RAFT": r"( +\d+){5}$",  # A replica's term, indexes and process IDs in `podling status`.
    "RESTARTS": r"(?<=BackOff) +\d+( \(\w+ ago\))?",
    "VISITOR": r"(?<=visitor )\d+",
    "PROJECT": r"(?<=watching )\S*/",
    "PORT": r"(?<=\.localhost:)\d+",
    "ADDRESS": r"\b\d+(\.\d+){3}\b",
    "AGE": r"\b(\d+m)?[\d.]+s\b( \(\d+:\d\d:\d\d\))?",
    "COUNT": r"\b[1-9]\d*(?= of \d+ requests| requests| failed the| times)|\b[\d.]+(?= s\b)",
    "LOST": r"(?<=lost )[1-9]\d* values?",
    "MEMBER": r"\b(replica|node)-\d\b",
    "SUFFIX": r"(-[b-df-hj-np-tv-z2-9]{5,10})+\b",
    "DIRECTORY": r"\S*/\.podling\b",
}
KEEP_VARIABLES = ". ./.variables; trap 'export -p >.variables' EXIT; set -a"
PATIENCE_SECONDS = 120
CHECKOUT = Path(__file__).resolve().parents[2]
SCRIPTS_UP = CHECKOUT / "scripts/up"


@dataclass(frozen=True)
class File:
    name: str
    text: str


@dataclass(frozen=True)
class Command:
    text: str
    expected: str

    @property
    def exit_status(self) -> int:
        return 1 if re.search(r"Finding 1:|^Error:", self.expected, re.MULTILINE) else 0


def steps(markdown: str) -> Iterator[File | Command]:
    for language, text in BLOCK.findall(markdown):
        if language == "console":
            yield from (Command(*found) for found in COMMAND.findall(text))
        elif name := FILE_NAME.match(text):
            yield File(name[1], text)


def missing_lines(expected: str, printed: str) -> list[str]:
    lines = [_normalized(line) for line in printed.splitlines()]
    doubts = re.findall(r"(?m)^not judged: .*", printed)
    if doubts and all("but the machine starved" in each for each in doubts):
        expected = re.sub(r"(?m)^passed;", "no violation, but ... not judged;", expected)
    shown = [line for line in expected.splitlines() if line]
    times = Counter(map(_normalized, shown))
    return [line for line in shown if _occurrences(line, lines) < times[_normalized(line)]]


def _occurrences(expected: str, lines: list[str]) -> int:
    pattern = ".*".join(re.escape(_normalized(part)) for part in expected.split("..."))
    return sum(1 for line in lines if re.fullmatch(pattern, line))


def _normalized(line: str) -> str:
    for name, pattern in VARYING.items():
        line = re.sub(pattern, name, line)
    return " ".join(line.split())


class Reader:
    """A user's terminal: the variables that one command sets are there for the next."""

    def __init__(
        self,
        directory: Path,
        environment: Mapping[str, str],
        prefix: Sequence[str] = (),
        seconds: float = PATIENCE_SECONDS + 60,
    ) -> None:
        """`prefix` runs the shell, for example as another user. One command may take `seconds`."""
        self._seconds = seconds
        self._prefix = prefix
        self._directory = directory
        self._environment = environment
        (directory / ".variables").touch()

    def run_scripts_up(self) -> None:
        """Start the default cluster with the guestbook, as most readers have before any guide."""
        command = shlex.join(("env", f"PODLING_VENV={sys.prefix}", str(SCRIPTS_UP)))
        problem = self._attempt(Command(command, "The guestbook answers at ..."))
        assert not problem, problem

    def copy_example(self, name: str) -> None:
        """Give the reader a copy of this folder of `examples`, which a guide may then edit."""
        shutil.copytree(CHECKOUT / "examples" / name, self._directory / "examples" / name)

    def follow(self, markdown: str, *, repeat_queries: bool = True) -> None:
        for step in steps(markdown):
            if isinstance(step, File):
                path = self._directory / step.name
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(step.text)
            elif repeat_queries and QUERY.match(step.text):
                self._repeat(step)
            else:
                problem = self._attempt(step)
                assert not problem, problem

    def _attempt(self, command: Command) -> str:
        """Run the command once. Return what went wrong, or an empty string."""
        done = subprocess.run(
            [*self._prefix, "bash", "-ec", f"{KEEP_VARIABLES}\n{command.text}"],
            cwd=self._directory,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=self._seconds,
            check=False,
        )
        if done.returncode != command.exit_status:
            return f"$ {command.text}\nexited with {done.returncode}:\n{done.stdout}"
        if missing := missing_lines(command.expected, done.stdout):
            return f"$ {command.text}\ndid not print {missing}, but:\n{done.stdout}"
        return ""

    def _repeat(self, command: Command) -> None:
        problem = ""

        def succeeds() -> bool:
            nonlocal problem
            problem = self._attempt(command)
            return not problem

        eventually(succeeds, PATIENCE_SECONDS, lambda: problem)
