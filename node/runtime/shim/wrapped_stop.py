"""Stops a container whose server runs under a shell, npm or the like.

Such a wrapper passes no signal on, and if it ends as PID 1, the kernel kills the server. So the
wrappers are paused, and the programs that they have started get the signal, but not the workers of
those. One that reads another's output has its turn after that one. The wrappers come last.
"""

import asyncio
import contextlib
import os
import re
import signal
from collections.abc import Callable
from pathlib import Path
from typing import Final

from podling.node.runtime.shim import process_table
from podling.node.runtime.shim.supervised import Supervised

POLL: Final = 0.05
_WRAPPER: Final = re.compile(
    rb"(\S*/)?(node (\S*/)?)?"
    rb"((a|ba|da|k|z)?sh|npm|npx|pnpm|yarn|make|uv|tini|dumb-init)(-cli)?(\.c?js)?( |$)"
)


class WrappedStop:
    """One stop of one container."""

    def __init__(self, process: Supervised, number: int, signal_first: Callable[[], None]) -> None:
        """`signal_first` sends the signal to the container's first process."""
        self._process = process
        self._number = number
        self._signal_first = signal_first
        self._signaled: set[int] = set()
        self._ready: set[int] = set()
        """The programs that had no input left at the last step, and so have had time to end."""

    def begin(self) -> None:
        if _is_wrapper(self._process.pid):
            self._step()
        else:
            self._signal_first()

    def _step(self) -> None:
        if self._process.exit_status is not None:
            return
        wrappers, programs = self._pause_wrappers()
        if not programs:
            for pid in wrappers[1:]:
                _send(pid, self._number)
            self._signal_first()
            for pid in wrappers:
                _send(pid, signal.SIGCONT)
            return
        outputs = {_pipe(pid, stream) for pid in programs for stream in (1, 2)} - {""}
        ready = {pid for pid in programs if _pipe(pid, 0) not in outputs} or set(programs)
        for pid in (ready & self._ready if self._signaled else ready) - self._signaled:
            _send(pid, self._number)
            self._signaled.add(pid)
        self._ready = ready
        asyncio.get_running_loop().call_later(POLL, self._step)

    def _pause_wrappers(self) -> tuple[list[int], list[int]]:
        """Return the wrappers and their living programs. No ID is reused while its parent rests."""
        wrappers, programs = [self._process.pid], []
        for wrapper in wrappers:
            _send(wrapper, signal.SIGSTOP)
            for pid in process_table.children_of_all_threads(wrapper):
                status = process_table.stat(pid)
                if _is_wrapper(pid):
                    wrappers.append(pid)
                elif _is_watchdog(pid, wrapper):
                    continue
                elif status and (status.state != "Z" or status.threads > 1):
                    programs.append(pid)
        return wrappers, programs


def _is_wrapper(pid: int) -> bool:
    return _is_named_as_wrapper(pid) and bool(process_table.children_of_all_threads(pid))


def _is_watchdog(pid: int, wrapper: int) -> bool:
    """Return whether a process is a shell that reads from its wrapper, as pnpm starts one to clean
    up. It cannot end before the wrapper does.
    """
    if not (_is_named_as_wrapper(pid) and (pipe := _pipe(pid, 0))):
        return False
    try:
        streams = {*map(int, os.listdir(f"/proc/{wrapper}/fd"))} - {0}
    except OSError:
        return False
    return any(_pipe(wrapper, each) == pipe for each in streams)


def _is_named_as_wrapper(pid: int) -> bool:
    try:
        command = Path(f"/proc/{pid}/cmdline").read_bytes()[:1024].replace(b"\0", b" ")
    except OSError:
        return False
    return bool(_WRAPPER.match(command))


def _pipe(pid: int, stream: int) -> str:
    """Return the name of the pipe that is a process's standard stream, or ""."""
    try:
        name = os.readlink(f"/proc/{pid}/fd/{stream}")
    except OSError:
        return ""
    return name if name.startswith("pipe:") else ""


def _send(pid: int, number: int) -> None:
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.kill(pid, number)
