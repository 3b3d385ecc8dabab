"""Pod sandboxes: the namespaces that the containers of a pod share.

A short-lived child creates them and the shim keeps them open, so a sandbox costs a few descriptors
and no process. Only a shared PID namespace needs one as its init. Sandboxes end with the shim.

The shim (`_create`) and the child (`_build`) take turns over a socket pair:

    child                                      shim
    joins the network namespace, if any
    without root: creates a user namespace --> maps its IDs, and lets the child go on
    creates the other namespaces ------------> maps the IDs of the pod's own user namespace, if any
                                               opens /proc/PID/ns/*
    exits <----------------------------------- closes the socket

A user namespace has one of two purposes. Without root it comes first, because it grants the right
to create the others. One that the pod asked for (`mapped_ids`) comes last, so the others belong to
the node, and the pod's root has no privileges over them. With subordinate IDs, every container ends
up in one of that second kind (`Sandbox.users`), so that none can unmount what hides the keys.

Containers do not run in the sandbox's mount namespace. It only keeps their shared /dev/shm alive
without a mount on the node, which would need cleaning up.
"""

import os
import select
import shutil
import signal
import socket
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final, NoReturn

from podling.node import process_reserve
from podling.node.runtime.shim import linux
from podling.node.runtime.shim.isolation import privileges, user_namespaces
from podling.node.runtime.shim.isolation.capabilities import Way
from podling.node.runtime.shim.isolation.user_namespaces import OwnIds
from podling.node.runtime.shim.protocol import ProcessSpec, SandboxSpec, ShimError

SHARED_MEMORY: Final = "mode=1777,size=65536k"
"""Mount options of a pod's /dev/shm; the size is that of other runtimes."""

_OK = b"\0"
"""The message that a step has succeeded. Anything else from the child is the text of an error."""


@dataclass(frozen=True, slots=True)
class Sandbox:
    """The namespaces of one pod."""

    spec: SandboxSpec
    way: Way
    namespaces: dict[str, int]
    """Descriptors by their names in /proc/PID/ns. The root of `mnt` is the pod's /dev/shm."""
    init: socket.socket | None
    """The stdin of the PID namespace's init process, which exits when this is closed."""

    @property
    def rootless(self) -> bool:
        """Whether mounts are made in a user namespace, where the kernel restricts overlays."""
        return self.way != "root"

    def users(self, own: OwnIds) -> int:
        """Return the pod's user namespace in which the node's user has these IDs. Raises OSError.

        It is for a node without root, and is created when a container first needs it. Containers
        share it, or one could not look into another's /proc/PID/root. With subordinate IDs, the
        one in which none are swapped comes with the pod's network namespace, which it owns, so
        that `NET_RAW` and `NET_ADMIN` apply there.
        """
        name = f"user as {own.uid}:{own.gid}"
        if name not in self.namespaces and self.way == "user":
            self.namespaces[name] = _nest_one_user(self.namespaces["user"], own)
        elif name not in self.namespaces:
            owner = None
            if own == OwnIds(0, 0) and "net" in self.namespaces:
                owner = user_namespaces.nested_owner(self.namespaces["net"])
            self.namespaces[name] = owner or user_namespaces.create_nested(own)
        return self.namespaces[name]

    def node_uid(self, spec: ProcessSpec) -> int:
        """Return the user of a container as the shim sees it."""
        if self.way == "subordinate" and user_namespaces.own_ids(spec).uid:
            return 0
        return self.spec.host_uid + (spec.user or 0)

    def clone_tree(self, path: str) -> int:
        """Like `linux.clone_tree`, with IDs mapped so that the pod sees the same owners as the
        node.
        """
        tree = linux.clone_tree(path)
        if self.spec.mapped_ids:
            linux.set_id_map(tree, self.namespaces["user"])
        return tree

    def paths(self, *names: str) -> tuple[str, ...]:
        """Return the paths of the named namespaces that the pod has, valid in the shim and its
        forks.
        """
        held = self.namespaces
        return tuple(f"/proc/self/fd/{held[name]}" for name in names if name in held)

    def close(self) -> None:
        for fd in self.namespaces.values():
            os.close(fd)
        if self.init is not None:
            self.init.close()


class Sandboxes:
    """The sandboxes of one shim, by ID."""

    def __init__(self, way: Way) -> None:
        self._way = way
        self._sandboxes: dict[str, Sandbox] = {}

    def ids(self) -> list[str]:
        return list(self._sandboxes)

    def create(self, sandbox_id: str, spec: SandboxSpec) -> None:
        """Create or replace a sandbox. Blocks for milliseconds. Raises ShimError and OSError."""
        # The old one is closed last, because `spec.network` may name one of its descriptors.
        created = _create(spec, self._way)
        self.delete(sandbox_id)
        self._sandboxes[sandbox_id] = created

    def get(self, sandbox_id: str) -> Sandbox:
        """Return a sandbox, recreating it if its init has died. Raises ShimError `not_found`."""
        sandbox = self._sandboxes.get(sandbox_id)
        if sandbox is None:
            raise ShimError("not_found", f"no sandbox {sandbox_id}")
        if sandbox.init is not None and _is_closed(sandbox.init):
            # Its init was killed, and every container with it: no process can enter any more.
            # The new sandbox joins the old one's network namespace, so the pod keeps its address.
            paths = sandbox.paths("net")
            network = paths[0] if paths else ""
            self.create(sandbox_id, replace(sandbox.spec, network=network))
        return self._sandboxes[sandbox_id]

    def delete(self, sandbox_id: str) -> None:
        """Close a sandbox's namespaces. An unknown sandbox is not an error."""
        if sandbox := self._sandboxes.pop(sandbox_id, None):
            sandbox.close()


def _create(spec: SandboxSpec, way: Way) -> Sandbox:
    wanted = {
        "net": bool(spec.network),
        # The way "user" is that of a node without root.
        "user": way == "user" or bool(spec.mapped_ids),
        "ipc": not spec.host_ipc,
        "uts": True,
        "mnt": True,
        # A process does not enter the PID namespace that it creates; only its children do.
        "pid_for_children": spec.shares_pids,
    }
    tasks = process_reserve.for_pods()
    channel, remote = socket.socketpair()
    init = socket.socketpair() if spec.shares_pids else None
    sandbox = Sandbox(spec, way, {}, init[0] if init else None)
    try:
        with remote:
            pid = linux.fork()
            if pid == 0:
                channel.close()
                _build(spec, way, remote, init, tasks)
        if way == "user":
            _expect_ok(channel)
            user_namespaces.map_node_ids(pid)
            channel.send(_OK)
        _expect_ok(channel)
        if spec.mapped_ids:
            user_namespaces.map_pod_ids(pid, spec)
        for name, is_wanted in wanted.items():
            if is_wanted:
                sandbox.namespaces[name] = os.open(f"/proc/{pid}/ns/{name}", os.O_RDONLY)
    except BaseException:
        sandbox.close()
        raise
    finally:
        channel.close()
        if init:
            init[1].close()
    return sandbox


def _nest_one_user(parent: int, own: OwnIds) -> int:
    """Open a new user namespace below `parent`, which has only these IDs. Raises OSError."""
    channel, remote = socket.socketpair()
    with channel:
        with remote:
            if (pid := linux.fork()) == 0:
                try:
                    channel.close()
                    linux.set_namespace(parent, linux.CLONE_NEWUSER)
                    linux.unshare_user(*own)
                    remote.send(_OK)
                    remote.recv(1)
                except OSError as error:
                    remote.send(linux.describe(error).encode())
                finally:
                    os._exit(0)
        if (answer := channel.recv(4096)) != _OK:
            raise OSError(f"cannot create a user namespace: {answer.decode(errors='replace')}")
        return os.open(f"/proc/{pid}/ns/user", os.O_RDONLY)


def _expect_ok(channel: socket.socket) -> None:
    if (answer := channel.recv(4096)) != _OK:
        reason = answer.decode(errors="replace") or "its process was killed"
        raise ShimError("start_failed", f"cannot create the pod's namespaces: {reason}")


def _is_closed(channel: socket.socket) -> bool:
    poll = select.poll()
    poll.register(channel, select.POLLHUP)
    return bool(poll.poll(0))


def _build(
    spec: SandboxSpec,
    way: Way,
    shim: socket.socket,
    init: tuple[socket.socket, socket.socket] | None,
    tasks: int,
) -> NoReturn:
    """In the child: create the namespaces, and stay in them until the shim has opened them."""
    try:
        linux.limit_tasks(tasks)
        if spec.network:
            linux.join_namespaces([spec.network])
        if way == "user":
            linux.unshare(linux.CLONE_NEWUSER)
            shim.send(_OK)
            shim.recv(1)
        ipc = 0 if spec.host_ipc else linux.CLONE_NEWIPC
        linux.unshare(linux.CLONE_NEWNS | linux.CLONE_NEWUTS | ipc)
        if spec.hostname:
            socket.sethostname(spec.hostname)
        for name, value in spec.sysctls.items():
            _set_sysctl(name, value)
        # Keep the following mounts from propagating to the node.
        linux.mount("none", "/", flags=linux.MS_REC | linux.MS_PRIVATE)
        os.chdir("/")
        if init:
            shim_end, init_end = init
            _start_init(shim_end, init_end)
        # Also moves the init out of the node's files, which /proc/1/root would lead to.
        linux.mount("shm", "/dev", "tmpfs", linux.MS_RESTRICTED, SHARED_MEMORY)
        linux.pivot_root("/dev")
        if spec.mapped_ids:
            linux.unshare(linux.CLONE_NEWUSER)
        shim.send(_OK)
        shim.recv(1)
    except (OSError, ValueError) as error:
        shim.send(linux.describe(error).encode())
    finally:
        os._exit(0)


def _set_sysctl(name: str, value: str) -> None:
    try:
        # Dots and slashes swap: in a sysctl's name, a slash stands for a dot, as in "eth0/100".
        Path("/proc/sys", name.translate(str.maketrans("./", "/."))).write_text(value)
    except OSError as error:
        raise OSError(error.errno, f"sysctl {name}={value}: {error.strerror}") from None


def _start_init(ours: socket.socket, its: socket.socket) -> None:
    """Start `cat` as the init of a new PID namespace; with SIGCHLD ignored, the kernel reaps.

    `cat` reads from the socket `its`, so it exits when the shim closes `ours` or dies. The kernel
    then kills every process in the namespace.
    """
    program = shutil.which("cat") or "/bin/cat"
    linux.bind(program, program, read_only=True)  # Containers reach it as /proc/1/exe.
    linux.unshare(linux.CLONE_NEWPID)
    if linux.fork_sibling() == 0:
        try:
            os.setsid()
            for number in (0, 1, 2):
                os.dup2(its.fileno(), number)
            linux.close_all_but(())
            signal.signal(signal.SIGCHLD, signal.SIG_IGN)
            privileges.withhold(range(64))  # All capabilities.
            os.execve(program, ["cat"], {})
        except OSError:
            os.write(1, b"!")
        finally:
            os._exit(1)
    # The echo shows that it has loaded its libraries.
    ours.settimeout(30)
    ours.send(_OK)
    if ours.recv(1) != _OK:
        raise OSError(f"cannot run {program} as the init of the pod")
