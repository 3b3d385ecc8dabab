"""From fork to exec: what happens in the new process, and how it reports to the shim.

    shim                          child
    fork ---------------------------> own session, SIGKILL when the shim dies
    write the process's record        mounts, user, output, working directory
    go (one byte) ------------------> exec
    end of file on `status` <-------- (closed by the exec: it runs)
    or a JSON object on `status` <--- what failed; then the child exits 126, 127 or 128

The record is on disk before a line of the command runs: even after a crash, its processes can be
found again. In a sandbox the fork only joins the namespaces and forks the child as its sibling.

The second fork is needed because a process cannot change its own PID namespace. It makes a sibling,
so that the shim is the parent and gets the exit status. The first fork sends the sibling's PID
through a pipe and exits.
"""

import contextlib
import errno
import fcntl
import json
import os
import re
import signal
import socket
import stat
import termios
from dataclasses import dataclass, field, replace
from typing import NoReturn

from podling.node import process_reserve, rootless
from podling.node.runtime.shim import linux, resources
from podling.node.runtime.shim.isolation import landlock, privileges
from podling.node.runtime.shim.isolation.landlock import Confinement
from podling.node.runtime.shim.isolation.namespaces import Namespaces
from podling.node.runtime.shim.protocol import ProcessSpec
from podling.node.runtime.shim.sockets import detours, seccomp

EXIT_SETUP = 128
"""The exit code when setup fails before the command runs (containerd's StartError)."""
EXIT_NOT_FOUND = 127
EXIT_NOT_EXECUTABLE = 126
INTERPRETERS_MAX = 5
"""The most `#!` lines that Linux follows in one exec."""

_RESET_SIGNALS = tuple(set(signal.Signals) - {signal.SIGKILL, signal.SIGSTOP})
_SHEBANG = re.compile(rb"#![ \t]*([^ \t\n\0]+)")


@dataclass(frozen=True, slots=True)
class ChildPlan:
    """Everything the child needs, worked out before the fork."""

    spec: ProcessSpec
    namespaces: Namespaces | None
    """The namespaces to join or create; None leaves the child in the shim's."""
    stdin: int
    stdout: int
    stderr: int
    lent_sockets: bool = False
    """Whether the shim creates the child's IP sockets."""
    confinement: Confinement | None = None
    landlock_version: int = 0
    pod_tasks: int = field(default_factory=process_reserve.for_pods)


@dataclass(frozen=True, slots=True)
class Child:
    """A forked child that waits for the signal to exec. The caller closes both descriptors."""

    pid: int
    status: int
    """The pipe that reaches end of file when the command runs, or carries a failure as JSON."""
    go: int
    """The pipe to the child: write one byte to let it exec, or close it to make it exit."""
    calls: socket.socket | None = None
    """Once the command runs, this carries the listener for its socket calls (`seccomp.watch`)."""


def fork(plan: ChildPlan) -> Child:
    """Fork a child that sets itself up and waits to exec. Raises OSError if the fork fails."""
    if plan.namespaces is not None:
        plan = replace(plan, spec=plan.namespaces.prepare())
    status_read, status_write = os.pipe2(os.O_CLOEXEC)
    go_read, go_write = os.pipe2(os.O_CLOEXEC)
    pid_read, pid_write = os.pipe2(os.O_CLOEXEC)
    calls, calls_child = socket.socketpair() if plan.spec.address else (None, None)
    try:
        pid = linux.fork()
        if pid == 0:
            _set_up_and_exec(plan, pid_write, go_read, status_write, calls_child)
    except OSError:
        for fd in (status_read, go_write, pid_read):
            os.close(fd)
        raise
    finally:
        os.close(pid_write)
        os.close(status_write)
        os.close(go_read)
        if calls_child is not None:
            calls_child.close()
    if plan.namespaces is not None:
        pid = int(os.read(pid_read, 16) or pid)  # Without a sibling, the fork reports its failure.
    os.close(pid_read)
    os.set_blocking(status_read, False)
    return Child(pid, status_read, go_write, calls)


def failure(report: bytes) -> str:
    """Return the error message that a child wrote to `status`, or "" if its command runs."""
    if not report:
        return ""
    try:
        return str(json.loads(report)["message"])
    except ValueError, KeyError, TypeError:
        return "the process ended while it was being set up"


def _set_up_and_exec(
    plan: ChildPlan, pid_pipe: int, go: int, status: int, calls: socket.socket | None
) -> NoReturn:
    """In the child: become the command, or report the failure and exit.

    No exception may leave this function, or a copy of the shim would run on. Privileges are dropped
    last, because the steps before need them.
    """
    code = EXIT_SETUP
    message = ""
    # Ask now: inside a user namespace, the ID no longer shows whether the node runs as root.
    has_ids = rootless.is_real_root() or (rootless.is_active() and plan.namespaces is not None)
    try:
        if plan.namespaces is not None and (sibling := plan.namespaces.fork()):
            os.write(pid_pipe, b"%d" % sibling)
            os._exit(0)
        os.setsid()
        os.umask(0o022)
        linux.die_with_parent()
        cgroup = resources.prepare(plan.spec.resources, plan.pod_tasks)
        kept = [go, status]
        if calls is not None:
            kept.append(calls.fileno())
        _isolate(plan, [*kept, *cgroup])
        resources.join_cgroup(cgroup, plan.spec)
        # Through /proc/self/fd, the working directory or the command could name the node's files.
        linux.close_all_but(kept)
        # Before the user changes: the way to the directory may be closed to the new one.
        os.chdir(plan.spec.cwd)
        if plan.confinement is not None:
            plan.confinement.enter()
        if calls is not None:
            _filter_sockets(plan, calls)
        _reset_signals()
        if os.read(go, 1) != b"g":
            os._exit(EXIT_SETUP)
        if plan.namespaces is not None and any(map(_is_shim, _candidates(plan.spec))):
            raise OSError(errno.EACCES, "the command resolves to the runtime's own executable")
        linux.forbid_tracing()  # This copy of the shim's memory has other pods' secrets.
        resources.set_ulimits(plan.spec)
        privileges.drop(plan.spec, switch_user=has_ids)
        code, message = _exec(plan.spec)
    except BaseException as error:  # noqa: BLE001 - the last frame of this process
        message = linux.describe(error)
    finally:
        try:
            # The report fits into one page, so the write is atomic and does not block.
            os.write(status, json.dumps({"message": message}).encode()[:4000])
        finally:
            os._exit(code)


def _isolate(plan: ChildPlan, kept: list[int]) -> None:
    """Connect the standard streams, and enter the container's root if it has one."""
    user = plan.spec.user or 0
    if plan.namespaces is not None:
        user = plan.namespaces.sandbox.node_uid(plan.spec)
    elif rootless.is_active():
        linux.unshare_user(rootless.machine_uid(), 0)  # It is a plain process of the node's user.
    for number, fd in enumerate((plan.stdin, plan.stdout, plan.stderr)):
        os.dup2(fd, number)
        own = plan.spec.terminal or stat.S_ISFIFO(os.fstat(fd).st_mode)
        if own and user and os.getuid() == 0:
            os.fchown(fd, user, -1)  # So that it can open /dev/stdout.
    if plan.spec.terminal:
        fcntl.ioctl(0, termios.TIOCSCTTY, 0)
    if plan.namespaces is not None:
        # A volume may hang, and copies of the shim's descriptors would then keep the streams and
        # namespaces of other pods open.
        linux.close_all_but([*kept, *plan.namespaces.descriptors()])
        plan.namespaces.enter_root()


def _filter_sockets(plan: ChildPlan, calls: socket.socket) -> None:
    direct = seccomp.direct_calls(plan.spec.argv, plan.spec.direct_calls)
    seccomp.hand_over(calls, creation=plan.lent_sockets, direct=direct)
    if access := plan.spec.machine_access:
        detours.refuse()
        # Without namespaces, the shim's own domain already keeps out the machine's sockets.
        if plan.namespaces is not None and not access.is_open:
            landlock.close_abstract_sockets(plan.landlock_version)


def _reset_signals() -> None:
    signal.set_wakeup_fd(-1)
    # Exec keeps what is ignored: SIGPIPE by Python, SIGHUP by nohup, SIGQUIT by a shell's `&`.
    for number in _RESET_SIGNALS:
        signal.signal(number, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def _candidates(spec: ProcessSpec) -> list[str]:
    """Return the paths at which to look for the command, in the order of the container's PATH."""
    name = spec.argv[0]
    if "/" in name:
        return [name]
    folders = spec.env.get("PATH", os.defpath).split(":")
    return [os.path.join(folder or ".", name) for folder in folders]


def _is_shim(path: str) -> bool:
    """Return whether a program, or its interpreter, escapes the container by /proc/self/exe.

    A running container can swap the command between this check and the exec; `read_only_python`
    then protects the node's file (CVE-2019-5736).
    """
    with contextlib.suppress(OSError):
        for _ in range(INTERPRETERS_MAX + 1):
            status = os.stat(path)
            if os.path.samestat(status, os.stat("/proc/self/exe")):
                with contextlib.suppress(OSError):  # A volume may hold the same file.
                    return not os.path.samestat(status, os.lstat(os.path.realpath(path)))
                return True
            if not stat.S_ISREG(status.st_mode) or not status.st_size:
                break
            with open(path, "rb", buffering=0) as file:
                script = _SHEBANG.match(file.read(256))
            if script is None:
                break
            path = os.fsdecode(script[1])
    return False


def _exec(spec: ProcessSpec) -> tuple[int, str]:
    """Exec the command. On failure, return the exit code and message that a shell would give."""
    name = spec.argv[0]
    refused: OSError | None = None
    for candidate in _candidates(spec):
        try:
            os.execve(candidate, list(spec.argv), spec.env)
        except OSError as error:
            if os.path.isfile(candidate) and os.access(candidate, os.X_OK):
                # As with runc, a program that was found has started, and this is its output.
                os.write(2, os.fsencode(f"exec {candidate}: {str(error.strerror).lower()}\n"))
                os._exit(1)
            if error.errno not in (errno.ENOENT, errno.ENOTDIR):
                refused = refused or error
    if refused is not None:
        return EXIT_NOT_EXECUTABLE, f'exec: "{name}": {str(refused.strerror).lower()}'
    where = "no such file or directory" if "/" in name else "executable file not found in $PATH"
    return EXIT_NOT_FOUND, f'exec: "{name}": {where}'
