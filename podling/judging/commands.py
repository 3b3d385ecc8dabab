"""Runs a user's command so that it, and all that it starts, can be ended."""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Self

from podling.aiokit import portable
from podling.cluster.errors import LauncherError
from podling.judging import other_clusters
from podling.node.runtime.shim import process_table

KEEPER = Path(__file__).with_name("keeper.py")
KILL_SECONDS = 20.0
"""How long `kill` waits for processes that the kernel does not let end, as on a hanging disk."""
TAIL_BYTES = 64 << 10
_COLORS = re.compile(r"\x1b\[[0-9;]*[A-Za-z]")


class CommandError(LauncherError):
    """A command was refused, or could not be started."""


def refuse_other_clusters(command: str | Sequence[str]) -> None:
    """Raise CommandError if the command names a kubeconfig, a context or a server."""
    if found := other_clusters.named_in(command):
        raise CommandError(
            f"{found} could lead to another cluster, so this command was not run: "
            f"{as_text(command)}\nLeave it out: $KUBECONFIG already names the cluster to use."
        )


def environment_for(kubeconfig: Path, directory: Path) -> dict[str, str]:
    """Return this process's environment, changed so that clients reach only that cluster."""
    leads_away = other_clusters.VARIABLES.fullmatch
    kept = {name: value for name, value in os.environ.items() if not leads_away(name)}
    # kubectl and podling may be installed in a virtual environment that is not active.
    path = [*os.get_exec_path(), os.path.dirname(sys.executable)]
    return kept | {
        "KUBECONFIG": str(kubeconfig),
        # kubectl keeps discovery on disk for hours; each cluster gets a cache of its own.
        "KUBECACHEDIR": str(directory / "kubectl-cache"),
        "PODLING_DIR": str(kubeconfig.parent),
        "PODLING_KIND_DIR": str(directory / "kind"),
        "PATH": os.pathsep.join(dict.fromkeys(path)),
    }


def as_text(command: str | Sequence[str]) -> str:
    """Return a command as it would be typed in a shell."""
    return command if isinstance(command, str) else shlex.join(map(str, command))


def tail(log: Path, lines: int) -> str:
    """Return the last lines of a log, without colors. A missing log is empty."""
    try:
        with log.open("rb") as file:
            file.seek(max(0, os.fstat(file.fileno()).st_size - TAIL_BYTES))
            text = file.read(TAIL_BYTES).decode(errors="replace")
    except FileNotFoundError:
        return ""
    return "\n".join(_COLORS.sub("", text).splitlines()[-lines:] if lines > 0 else ())


def ending(log: Path, size: int = 4 * TAIL_BYTES) -> str:
    """Return the whole lines in the last bytes of a log, without colors.

    It is for the filter of Secrets, which would not recognize the rest of a line that was cut.
    """
    with contextlib.suppress(FileNotFoundError), log.open("rb") as file:
        is_cut = file.seek(max(0, os.fstat(file.fileno()).st_size - size)) > 0
        text = _COLORS.sub("", file.read(size).decode(errors="replace"))
        return "...\n" + text.partition("\n")[2] if is_cut else text
    return ""


class Command:
    """A running command and its descendants, which end with `kill` or with this process."""

    def __init__(
        self,
        command: str | Sequence[str],
        environment: Mapping[str, str],
        log: Path,
        cwd: Path | None = None,
    ) -> None:
        """Start the command, a string through `sh -c`, and append its output to `log`.

        Raises CommandError if it cannot start.
        """
        words = ["/bin/sh", "-c", command] if isinstance(command, str) else list(map(str, command))
        if not words or not words[0] or not as_text(command).strip():
            raise CommandError("the command is empty")
        self.log = log
        self._lock = threading.Lock()
        self._reports = b""
        try:
            with log.open("a+b") as output:
                self._keeper = subprocess.Popen(
                    [sys.executable, "-I", "-S", KEEPER, *words],
                    bufsize=0,
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                    stderr=output,
                    cwd=cwd,
                    env=environment,
                    start_new_session=True,
                )
        except (OSError, ValueError) as error:
            raise CommandError(f"cannot start {as_text(command)}: {error}") from None
        with contextlib.ExitStack() as failure:
            failure.callback(self.kill)
            assert self._keeper.stdout is not None
            self._reports = self._keeper.stdout.readline()
            os.set_blocking(self._keeper.stdout.fileno(), False)
            if not (first := self._reports.decode().strip()).isdigit():
                raise CommandError(f"cannot start {words[0]}: {first or self.tail()}")
            failure.pop_all()
        self.pid = int(first)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    @property
    def status(self) -> int | None:
        """The exit status, the negative number of a signal, or None while the command runs."""
        with self._lock:
            lost = self._keeper.poll()
            reports = self._read()
        return int(reports[1]) if reports[1:] and reports[1].lstrip(b"-").isdigit() else lost

    def kill(self) -> None:
        """Send SIGKILL to the command and all its descendants, and wait until they have ended."""
        with self._lock:
            tether, reports = self._keeper.stdin, self._keeper.stdout
            assert tether is not None and reports is not None
            with contextlib.suppress(BrokenPipeError, ValueError), tether:
                tether.write(b"\n")  # Closing is not enough, since a fork may hold a copy.
            try:
                self._keeper.wait(KILL_SECONDS)
            except subprocess.TimeoutExpired:
                self._keeper.kill()
                self._keeper.wait()
            if not reports.closed and len(lines := self._read()) == 1 and lines[0].isdigit():
                with contextlib.suppress(OSError):  # Somebody killed the keeper.
                    os.killpg(int(lines[0]), signal.SIGKILL)
            reports.close()

    def tail(self, lines: int = 20) -> str:
        """Return the last lines of the log."""
        return tail(self.log, lines)

    def cpu_seconds(self) -> float:
        """Return the CPU time of the command and its descendants. Without /proc it is 0 until
        `kill`.
        """
        with self._lock:
            if reports := self._read()[2:]:
                return float(reports[0])
        ticks = sum(stat.cpu_ticks for stat in map(process_table.stat, self._tree()) if stat)
        with contextlib.suppress(OSError):  # The keeper has the time of those that have ended.
            fields = Path(f"/proc/{self._keeper.pid}/stat").read_bytes().rpartition(b")")[2].split()
            ticks += int(fields[13]) + int(fields[14])
        return ticks / os.sysconf("SC_CLK_TCK")

    def is_busy(self) -> bool:
        """Return whether a thread is runnable or waits for the disk. Without /proc, none is."""
        for pid in self._tree():
            with contextlib.suppress(OSError):
                for thread in os.listdir(f"/proc/{pid}/task"):
                    with open(f"/proc/{pid}/task/{thread}/stat", "rb", buffering=0) as file:
                        if file.read(512).rpartition(b") ")[2][:1] in (b"R", b"D"):
                            return True
        return False

    def _tree(self) -> list[int]:
        is_known = portable.HAS_PROC and self._keeper.returncode is None
        return process_table.descendants(self._keeper.pid) if is_known else []

    def _read(self) -> list[bytes]:
        """Return the lines that the keeper has reported so far."""
        assert self._keeper.stdout is not None
        if not self._keeper.stdout.closed:
            self._reports += self._keeper.stdout.read(1024) or b""
        return self._reports.splitlines()
