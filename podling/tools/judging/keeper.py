"""The program that runs commands for `commands.Command`, and outlives all that they start.

Messages arrive on its standard input, each in `marshal`'s format after four bytes of length. One
names a command with its environment, log and directory. At the next one, or if the parent dies, it
kills the command and every descendant, and is then ready for another. On its standard output it
reports, a line each: the command's PID or why it did not start, the exit status, and the CPU
seconds of all its commands so far.

It starts often, so it imports as little as it can, and nothing of Podling.
"""

import ctypes
import marshal
import os
import select
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    import signal
else:  # The public module only adds enums, whose import would take a third of our time.
    import _signal as signal

PR_SET_CHILD_SUBREAPER = 36
LOG_BYTES_MAX, LOG_BYTES_KEPT = 64 << 20, 1 << 20
"""A log that has outgrown the first size is cut to its end, so that it cannot fill the disk."""
LOG_SECONDS = 0.5


class Keeper:
    def __init__(self) -> None:
        if sys.platform == "linux":  # Orphans then become our children, instead of init's.
            ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
        self._signals, wakeup = os.pipe()
        os.set_blocking(wakeup, False)
        signal.set_wakeup_fd(wakeup)
        for number in (signal.SIGCHLD, signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            signal.signal(number, lambda *_: None)
        signal.pthread_sigmask(signal.SIG_SETMASK, ())  # The parent's thread may have blocked some.
        self._running = 0

    def serve(self) -> None:
        """Return when the parent has died, at a signal, or if a command cannot be killed."""
        while not self._running and (message := self._receive()):
            try:
                self._start(*marshal.loads(message))
            except (OSError, ValueError) as error:
                _report(getattr(error, "strerror", error))
                return
            try:
                if not self._receive():
                    return
            finally:
                self._kill()

    def _start(self, command: list[str], environment: dict[str, str], log: str, cwd: str) -> None:
        output = os.open(log, os.O_RDWR | os.O_APPEND)
        os.dup2(output, 2)
        os.close(output)
        os.chdir(cwd)
        os.environ["PATH"] = environment.get("PATH", os.defpath)  # posix_spawnp searches our PATH.
        self._running = os.posix_spawnp(
            command[0],
            command,
            environment,
            file_actions=[
                (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
                (os.POSIX_SPAWN_DUP2, 2, 1),
            ],
            setpgroup=0,
            setsigdef=(signal.SIGPIPE, signal.SIGXFSZ),  # Python ignores them.
        )
        _report(self._running)

    def _receive(self) -> bytes:
        """Reap children and trim the log until a message arrives. Return b"" to shut down."""
        while 0 not in (ready := select.select([0, self._signals], [], [], LOG_SECONDS)[0]):
            if ready and set(os.read(self._signals, 1024)) != {signal.SIGCHLD}:
                return b""
            self._reap()
            if (size := os.fstat(2).st_size) > LOG_BYTES_MAX:
                end = os.pread(2, LOG_BYTES_KEPT, size - LOG_BYTES_KEPT)
                os.ftruncate(2, 0)
                os.write(2, end)
        return _read(int.from_bytes(_read(4)))

    def _kill(self) -> None:
        victims = _victims()
        # Kill the whole process group, so that no member can react to another's exit.
        if self._running:
            _kill(-self._running)
        while sum(map(_kill, victims)):
            if select.select([self._signals], [], [], 0.01)[0]:
                os.read(self._signals, 1024)
            self._reap()
            victims = _victims()
        self._reap()
        times = os.times()
        _report(times.children_user + times.children_system)

    def _reap(self) -> None:
        try:
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                if ended[0] == self._running:
                    self._running = 0
                    _report(os.waitstatus_to_exitcode(ended[1]))
        except ChildProcessError:
            return


def _read(size: int) -> bytes:
    data = b""
    while len(data) < size and (more := os.read(0, size - len(data))):
        data += more
    return data


def _victims() -> list[int]:
    """Return the processes to kill next. On Linux, their children then become ours."""
    me = os.getpid()
    try:
        with open(f"/proc/{me}/task/{me}/children", "rb") as file:
            return [int(pid) for pid in file.read().split()]
    except OSError:
        import subprocess

    command = ["/bin/ps", "-A", "-o", "pid=", "-o", "ppid=", "-o", "stat="]
    rows = map(bytes.split, subprocess.run(command, capture_output=True).stdout.splitlines())
    parents = {
        int(pid): int(ppid) for pid, ppid, state in rows if state[:1] != b"Z" or int(ppid) == me
    }
    found = [pid for pid in parents if pid != me and _is_ours(pid, parents[pid])]
    for parent in found:
        found += [pid for pid in parents if parents[pid] == parent and pid not in found]
    return found


def _is_ours(pid: int, parent: int) -> bool:
    try:
        return os.getpid() in (os.getsid(pid), parent)
    except OSError:
        return False


def _kill(pid: int) -> bool:
    try:
        os.kill(pid, signal.SIGKILL)
    except OSError:  # It has ended, or has become another user's.
        return False
    return True


def _report(value: object) -> None:
    try:
        os.write(1, f"{value}\n".encode())
    except ConnectionError:  # The parent has died.
        return


if __name__ == "__main__":
    Keeper().serve()
    os._exit(0)
