"""What a process is started on: pipes or a terminal, with their other ends here or at a client."""

import asyncio
import contextlib
import os
from collections.abc import Sequence
from dataclasses import dataclass, replace

from podling.node.runtime.shim import child, linux
from podling.node.runtime.shim.protocol import ShimError
from podling.node.runtime.shim.stdio.outlet import Outlet
from podling.node.runtime.shim.stdio.output import Pump, Sink


class Descriptors:
    """Open files that came from a client: standard input, output and error."""

    def __init__(self, numbers: Sequence[int]) -> None:
        self.numbers = tuple(numbers)

    def take(self) -> tuple[int, int, int]:
        """They are the caller's from now on. Raises ShimError if they did not all come."""
        if len(self.numbers) != 3:
            raise ShimError("invalid", f"{len(self.numbers)} descriptors came instead of 3")
        (stdin, stdout, stderr), self.numbers = self.numbers, ()
        return stdin, stdout, stderr

    def close(self) -> None:
        """Safe to call again."""
        numbers, self.numbers = self.numbers, ()
        for fd in numbers:
            os.close(fd)


@dataclass(frozen=True, slots=True)
class Forked:
    """A child that waits for its go, and this side of its streams."""

    child: child.Child
    pumps: list[Pump]
    """Of standard output and error, or of the terminal."""
    stdin: Outlet | None = None
    terminal: int = -1
    """Descriptor of the terminal, which belongs to its pump; -1: none."""


def open_null() -> int:
    """/dev/null, if possible on a read-only mount: `chown /dev/stdin` would change the node's."""
    with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
        tree = linux.clone_tree(os.devnull)
        stack.callback(os.close, tree)
        linux.set_read_only(tree, recursive=False)
        return os.open(f"/proc/self/fd/{tree}", os.O_RDWR)
    return os.open(os.devnull, os.O_RDWR)


def fork(plan: child.ChildPlan, sinks: tuple[Sink, Sink]) -> Forked:
    """A child whose output goes into `sinks`; of a terminal, all into the first.

    Raises ShimError.
    """
    stdin, terminal = plan.spec.stdin, plan.spec.terminal
    ours: list[int] = []
    theirs: list[int] = []
    try:
        _open(ours, theirs, stdin=stdin, terminal=terminal)
        output, error = (theirs * 2)[:2]
        keyboard = theirs[-1] if stdin or terminal else plan.stdin
        made = child.fork(replace(plan, stdin=keyboard, stdout=output, stderr=error))
    except OSError as error:
        for fd in ours:
            os.close(fd)
        for sink in sinks:
            sink.end()
        raise ShimError("start_failed", f"cannot start a process: {error}") from None
    finally:
        for fd in theirs:
            os.close(fd)
    loop = asyncio.get_running_loop()
    used = sinks[:1] if terminal else sinks
    pumps = [
        Pump(fd, sink, loop.add_reader, loop.remove_reader)
        for fd, sink in zip(ours, used, strict=False)
    ]
    for sink in sinks[len(used) :]:
        sink.end()
    return Forked(made, pumps, Outlet(ours[-1]) if stdin else None, ours[0] if terminal else -1)


def fork_on(plan: child.ChildPlan, streams: Descriptors) -> Forked:
    """A child with the streams of a client, who moves what goes through them."""
    taken, null = streams.take(), plan.stdin
    stdin, stdout, stderr = (null if os.path.sameopenfile(fd, null) else fd for fd in taken)
    try:
        return Forked(child.fork(replace(plan, stdin=stdin, stdout=stdout, stderr=stderr)), [])
    except OSError as error:
        raise ShimError("start_failed", f"cannot start a process: {error}") from None
    finally:
        for fd in taken:
            os.close(fd)


def _open(ours: list[int], theirs: list[int], *, stdin: bool, terminal: bool) -> None:
    """Outputs first, then the input: pairs of descriptors, added one by one."""
    if terminal:
        master, slave = os.openpty()
        ours.append(master)
        theirs.append(slave)
        if stdin:
            ours.append(os.dup(master))
        return
    for _ in range(2):
        read, write = os.pipe2(os.O_CLOEXEC)
        ours.append(read)
        theirs.append(write)
    if stdin:
        read, write = os.pipe2(os.O_CLOEXEC)
        ours.append(write)
        theirs.append(read)
