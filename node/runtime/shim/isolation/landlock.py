"""Confines a container without a mount namespace to its files, with landlock(7).

Landlock only allows, and a rule holds for all that lies below its path. So a directory with
something closed in it is allowed entry by entry, and what is created there later stays closed.

A command that is executed in a container cannot join the container's domain. It must still be
able to signal the container, as `nginx -s quit` does. So only the container itself is kept from
signaling other domains, and the shim keeps itself and its children from the rest of the machine.

`Confinement.enter` runs in a forked child: it must neither log nor import. The numbers are from
linux/landlock.h.
"""

import contextlib
import errno
import os
import struct
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from podling.node import user_home
from podling.node.runtime.shim import linux
from podling.node.runtime.shim.isolation import credentials
from podling.node.runtime.shim.isolation.mount_plan import NodeFiles, is_among, is_in
from podling.node.runtime.shim.protocol import Grants

USABLE: Final = 2
"""The first version of the interface that lets a program move a file to another directory."""
TRUNCATION: Final = 3
SIGNALS: Final = 6
SOCKETS: Final = 9
"""The versions from which Landlock judges these."""

_CREATE_RULESET, _ADD_RULE, _RESTRICT_SELF = 444, 445, 446
_OPENAT2, _CWD = 437, -100
_NO_LINKS = struct.pack("3Q", os.O_CLOEXEC | 0o10000000, 0, 4)
"""The `open_how` for O_PATH with RESOLVE_NO_SYMLINKS."""
_EXECUTE, _WRITE_FILE, _READ_FILE, _LIST = 1, 2, 4, 8
_REFER, _TRUNCATE, _CONNECT = 1 << 13, 1 << 14, 1 << 16
_READ = _EXECUTE | _READ_FILE
_ALL = (_REFER - 1) | _REFER | _TRUNCATE | _CONNECT
_OF_FILES = _READ | _WRITE_FILE | _TRUNCATE | _CONNECT
_SCOPE_ABSTRACT_SOCKETS, _SCOPE_SIGNALS = 1, 2

_SHARED: Final = ("/dev/mqueue", "/dev/shm", "/tmp", "/var/tmp")
"""Programs write to these, whatever TMPDIR says."""
_DEVICES: Final = ("full", "null", "ptmx", "pts", "random", "tty", "urandom", "zero")
_NOT_OF_SYSTEM: Final = ("/dev", "/run/user")
_ACCOUNT_SERVERS: Final = ("/run/systemd/userdb", "/var/lib/sss/pipes")


def version() -> int:
    """Return the version of the kernel's interface, or 0 if it has none that is usable."""
    with contextlib.suppress(OSError):
        os.close(_open("/"))  # A seccomp profile may refuse this call too.
        found = linux.syscall(_CREATE_RULESET, 0, 0, 1)
        return found if found >= USABLE else 0
    return 0


def confine_shim(abi: int) -> None:
    """Keep this process and its children from other processes and their abstract sockets."""
    if abi >= SIGNALS:
        # Every domain forbids moving files, unless it allows that.
        _restrict(_REFER, _SCOPE_SIGNALS | _SCOPE_ABSTRACT_SOCKETS, [("/", _REFER)])


def close_abstract_sockets(abi: int) -> None:
    """Let this process and its children call only the abstract Unix sockets that they create."""
    if abi >= SIGNALS:
        _restrict(0, _SCOPE_ABSTRACT_SOCKETS, ())


@dataclass(frozen=True, slots=True)
class Confinement:
    """The Landlock domain of one new process."""

    grants: Grants
    node: NodeFiles
    abi: int
    is_exec: bool

    def enter(self) -> None:
        """In the child, restrict this process for good. Raises OSError."""
        unknown = (_TRUNCATE * (self.abi < TRUNCATION)) | (_CONNECT * (self.abi < SOCKETS))
        is_alone = self.abi >= SIGNALS and not (self.is_exec or self.grants.signals_others)
        _restrict(_ALL & ~unknown, _SCOPE_SIGNALS * is_alone, _rules(self.grants, self.node))


def shared_place(node: NodeFiles) -> str:
    """Return the directory of temporary files through which pods reach the cluster's, or "".

    A test's cluster lies there. Closing it would keep pods from creating files such as /tmp/ready,
    which is worth it only for a real home.
    """
    closed = _real_homes(node)
    above = (each for each in _SHARED if is_in(node.hidden, each))
    return next((each for each in above if not any(is_in(home, each) for home in closed)), "")


def socket_places(node: NodeFiles) -> list[str]:
    """Return the directories with sockets that start processes, which older versions leave open."""
    clusters = [f"{node.hidden}/run", *credentials.of_other_clusters(node.hidden)]
    return [*clusters, "/run/user"]


def _real_homes(node: NodeFiles) -> list[str]:
    return [home for home in node.homes if os.path.basename(home) != user_home.substitute().name]


def _rules(grants: Grants, node: NodeFiles) -> Iterator[tuple[str, int]]:
    secret = [node.hidden, *credentials.of_other_clusters(node.hidden), *grants.hidden]
    # Those of the machine would take a rule for each entry of /etc, and only root can read them.
    secret += set(credentials.located()) - set(credentials.OF_THE_MACHINE)
    secret = [*filter(None, secret)]
    closed = [*node.homes, *secret]
    yield "/", _LIST  # Otherwise `ls /` would fail, and so would programs that walk up to it.
    for top in _always_readable() if grants.only_shown else ("/",):
        yield from ((path, _READ) for path in _around(top, [*closed, *_NOT_OF_SYSTEM]))
    for shared in map(os.path.realpath, _SHARED):
        has_home = any(is_in(home, shared) for home in _real_homes(node))
        yield from ((path, _ALL) for path in _around(shared, closed if has_home else ()))
    yield from ((f"/dev/{name}", _ALL) for name in _DEVICES)
    yield from ((path, _CONNECT) for path in _ACCOUNT_SERVERS)
    yield f"/proc/{os.getpid()}", _WRITE_FILE | _TRUNCATE
    given = [path for path in grants.shown if not is_among(path, secret)]
    for top in {*node.shown, *given}:
        yield from ((path, _READ | _CONNECT) for path in _around(top, closed))
    yield from ((path, _READ | _CONNECT) for path in grants.read_only)
    for top in grants.writable:  # A writable project keeps its secrets, but a volume is whole.
        yield from ((path, _ALL) for path in _around(top, secret if top in given else ()))


def _always_readable() -> tuple[str, ...]:
    """A resolver's daemon replaces its file, so the rule is for the directory of that."""
    return "/proc", "/sys", os.path.dirname(os.path.realpath("/etc/resolv.conf"))


def _around(top: str, closed: Sequence[str]) -> Iterator[str]:
    """Yield the paths that make up `top`, without the closed ones below it."""
    below = [each for each in closed if each != top and is_in(each, top)]
    if not below:
        yield top
        return
    with contextlib.suppress(OSError):
        for name in os.listdir(top):
            if (path := os.path.join(top, name)) not in below:
                yield from _around(path, below)


def _restrict(handled: int, scopes: int, rules: Iterable[tuple[str, int]]) -> None:
    attributes = struct.pack("3Q", handled, 0, scopes)
    ruleset = linux.syscall(_CREATE_RULESET, attributes, len(attributes), 0)
    try:
        for path, rights in rules:
            _allow(ruleset, path, rights & handled)
        try:
            linux.syscall(_RESTRICT_SELF, ruleset, 0)
        except PermissionError:
            linux.forbid_new_privileges()
            linux.syscall(_RESTRICT_SELF, ruleset, 0)
    finally:
        os.close(ruleset)


def _open(path: str) -> int:
    return linux.syscall(_OPENAT2, _CWD, os.fsencode(path), _NO_LINKS, len(_NO_LINKS))


def _allow(ruleset: int, path: str, rights: int) -> None:
    """Add a rule. What cannot have one, such as a missing path, stays closed.

    No link is followed: a pod could put one in place of a `subPath`, and then execute a command.
    """
    try:
        descriptor = _open(path)
    except OSError:
        return
    # A file takes fewer rights than a directory. Trying is cheaper than a stat(2), which NFS may
    # never answer.
    for each in (rights, rights & _OF_FILES):
        try:
            linux.syscall(_ADD_RULE, ruleset, 1, struct.pack("=Qi", each, descriptor), 0)
            break
        except OSError as error:
            if error.errno != errno.EINVAL:
                break
    os.close(descriptor)
