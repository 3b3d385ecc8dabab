"""Joins or creates the namespaces of a new process.

| namespace | a container | a command executed in it |
| --- | --- | --- |
| network, user, IPC, UTS | joins the sandbox's | the same |
| PID | its own, the pod's, the node's, or another container's | joins the container's |
| mount | its own | joins the container's |
| user, nested | without root, joins the sandbox's for the IDs it wants | joins the container's |
| user, with subordinate IDs | joins one of the sandbox's, once its mounts are made | the same |
"""

import os
from dataclasses import dataclass, replace

from podling.node.runtime.shim import linux
from podling.node.runtime.shim.isolation import root_filesystem, user_namespaces
from podling.node.runtime.shim.isolation.live_overlays import LiveOverlays
from podling.node.runtime.shim.isolation.mount_plan import NodeFiles
from podling.node.runtime.shim.isolation.sandboxes import Sandbox
from podling.node.runtime.shim.protocol import ProcessSpec


@dataclass(frozen=True, slots=True)
class Namespaces:
    """The namespaces of one new process. The forked child enters them. Methods raise OSError."""

    spec: ProcessSpec
    sandbox: Sandbox
    node: NodeFiles
    container: int = 0
    """For an exec, the PID of the container in which the command runs."""
    target: int = 0
    """The pid of the container that `spec.pid_target` names."""
    live: LiveOverlays | None = None

    def descriptors(self) -> list[int]:
        """Return the descriptors that `enter_root` needs."""
        own = [self.live.sender.fileno()] if self.live else []
        return [*own, *self.sandbox.namespaces.values()]

    def prepare(self) -> ProcessSpec:
        """In the shim, create what the child will join, and return the spec that it can apply."""
        if self.sandbox.way != "subordinate":
            if ids := self._mapped_ids():
                self.sandbox.users(ids)
            return self.spec
        self.sandbox.users(user_namespaces.own_ids(self.spec))
        return replace(self.spec, groups=user_namespaces.mapped_groups(self.spec))

    def fork(self) -> int:
        """Fork a sibling process inside the sandbox. Returns its PID in the caller, and 0 in the
        sibling.

        A process cannot change its own PID namespace, only that of its children.
        """
        user = ["user"] if self.sandbox.way == "user" else []
        shared = self.sandbox.paths("net", *user, "ipc", "uts")
        linux.join_namespaces([*shared, *self._pid_namespace()])
        own_pids = linux.CLONE_NEWPID if self.spec.pids == "container" else 0
        return linux.fork_sibling(0 if self.container else linux.CLONE_NEWNS | own_pids)

    def enter_root(self) -> None:
        """In the forked sibling, switch from the node's file system to the container's."""
        ids = self._mapped_ids()
        if self.container:
            names = ("mnt", "user") if ids else ("mnt",)
            linux.join_namespaces([f"/proc/{self.container}/ns/{name}" for name in names])
        else:
            root_filesystem.enter(self.spec, self.sandbox, self.node, self.live)
        if self.sandbox.way == "subordinate":
            users = self.sandbox.users(user_namespaces.own_ids(self.spec))
            linux.set_namespace(users, linux.CLONE_NEWUSER)
        elif self.sandbox.spec.mapped_ids:
            user_namespaces.enter_as_root(self.sandbox.namespaces["user"])
        elif ids and not self.container:
            linux.set_namespace(self.sandbox.users(ids), linux.CLONE_NEWUSER)

    def _pid_namespace(self) -> tuple[str, ...]:
        if self.spec.pids == "pod":
            return self.sandbox.paths("pid_for_children")
        other = self.container or self.target
        if not other or os.path.samefile(f"/proc/{other}/ns/pid", "/proc/self/ns/pid"):
            return ()
        return (f"/proc/{other}/ns/pid",)

    def _mapped_ids(self) -> user_namespaces.OwnIds | None:
        if os.getuid() == 0 or self.spec.user is None:
            return None
        return user_namespaces.OwnIds(self.spec.user, self.spec.group or 0)
