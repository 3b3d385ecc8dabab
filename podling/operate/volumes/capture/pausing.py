"""Stops processes in such a way that the kernel resumes them if this process dies.

Before a process gets SIGSTOP, it becomes the owner of a pipe whose signal is SIGCONT (`F_SETSIG` in
fcntl(2)). Only we hold that pipe, so whatever ends us sends that signal. The cgroup freezer would
be invisible to the pods, but it outlasts whoever set it, and many nodes have no cgroups.

The kernel drops that signal if the process has changed its user since the pipe was prepared, which
it can do until it has stopped. Such a process gets a second pipe, and an ordinary SIGCONT.
"""

import contextlib
import fcntl
import os
import select
import signal
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final

from podling.node.runtime.shim import linux, process_table
from podling.node.runtime.shim.process_table import Stat

_F_SETSIG: Final = 10
_SETRESUID: Final = 117 if os.uname().machine == "x86_64" else 147
_POLL_SECONDS: Final = 0.0005


@contextlib.contextmanager
def paused(
    find: Callable[[], Sequence[Stat]], check_time: Callable[[], object]
) -> Iterator[set[int]]:
    """Stop the processes that `find` returns, and yield their IDs. Raises OSError.

    `check_time` raises once it has taken too long. Parents stop first and resume last, so that no
    shell sees its job stop. A process that somebody else has stopped stays so.
    """
    seen: set[int] = set()
    with contextlib.ExitStack() as resuming:
        while new := {each.pid: each for each in find() if each.pid not in seen}:
            while new:
                level = [each for each in new.values() if each.parent not in new]
                users = {each.pid: _stop(new.pop(each.pid), resuming) for each in level}
                seen.update(users)
                while level := [each for each in level if not _is_still(each.pid)]:
                    check_time()
                    select.select([], [], [], _POLL_SECONDS)
                for pid, user in users.items():
                    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                        if user is not None and user != (now := _user_of(pid)):
                            _resume_on_close(pid, now, resuming)
            check_time()
        yield seen


def _stop(process: Stat, resuming: contextlib.ExitStack) -> int | None:
    """Return the user that the process had just before, or None if it was not sent the signal."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        now = process_table.stat(process.pid)
        if now and now.start_ticks == process.start_ticks and not _is_still(process.pid):
            user = _user_of(process.pid)
            resuming.callback(_resume_if_changed, process.pid, user)
            _resume_on_close(process.pid, user, resuming)
            os.kill(process.pid, signal.SIGSTOP)
            return user
    return None


def _user_of(pid: int) -> int:
    status = Path(f"/proc/{pid}/status").read_bytes()
    return int(status.partition(b"\nUid:")[2].split()[0])


def _resume_if_changed(pid: int, user: int) -> None:
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        if _user_of(pid) != user:
            os.kill(pid, signal.SIGCONT)


def _resume_on_close(pid: int, owner: int, closing: contextlib.ExitStack) -> None:
    own, ends = os.geteuid(), os.pipe()
    for end in ends:
        closing.callback(os.close, end)
    # The kernel checks the user who set the owner, and grants the root of a namespace nothing.
    if owner != own:
        _set_thread_user(owner)
    try:
        for end in ends:  # Whichever is closed first makes the other one send the signal.
            fcntl.fcntl(end, _F_SETSIG, signal.SIGCONT)
            fcntl.fcntl(end, fcntl.F_SETOWN, pid)
            fcntl.fcntl(end, fcntl.F_SETFL, os.O_ASYNC)
    finally:
        if owner != own:
            _set_thread_user(own)


def _set_thread_user(user: int) -> None:
    """Change the effective user of this thread alone, since the others are reading volumes."""
    linux.syscall(_SETRESUID, -1, user, -1)


def check_kernel() -> None:
    """Raise OSError unless closing a pipe sends the signal, which an imitation of Linux may not.

    All other threads must block SIGCONT.
    """
    before = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCONT])
    try:
        with contextlib.ExitStack() as closing:
            _resume_on_close(os.getpid(), os.getuid(), closing)
        if signal.SIGCONT not in signal.sigpending():
            raise OSError("this kernel cannot pause pods safely, so stop them first")
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def _is_still(pid: int) -> bool:
    """Whether no thread of a process runs, or is in the middle of a system call."""
    try:
        threads = [process_table.stat(int(name)) for name in os.listdir(f"/proc/{pid}/task")]
    except FileNotFoundError, ProcessLookupError:
        return True
    return all(each is None or each.state in "TtZX" for each in threads)
