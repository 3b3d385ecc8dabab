"""An owner and a holder in this process, whose changes travel through memory."""

import contextlib
import hashlib
import io
import os
import stat
import tarfile
import threading
import time
from pathlib import Path

from msgspec.structs import replace

from podling.aiokit.system import ids
from podling.aiokit.timing.clock import system_stopwatch
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Arrival
from podling.operate.volumes import changes
from podling.operate.volumes.capture.journal import Watches
from podling.operate.volumes.replication import arriving, directories, locks, messages, receiving
from podling.operate.volumes.replication.messages import Dispatch
from podling.operate.volumes.replication.sender import Sender
from tests.contract.disks import A, B, at, order
from tests.podling.operate.volumes.families import Family
from tests.waiting import eventually


def machine(root):
    (root / "run").mkdir(parents=True, exist_ok=True)
    return Layout(root)


class DirectHolder:
    """A `sender.Holder` that collects the changes for a transfer in this process."""

    def __init__(self, opened):
        self.describe, self.stream = opened.describe, io.BytesIO()

    def connected(self):
        return contextlib.nullcontext(self.stream.write)


def transfer(owner, holder, ordered, its_sender, alter=iter):
    """Carry out an order, and return the owner's answer with the versions that were committed.

    The holder gets what was sent even if the sender fails.
    """
    names = messages.names_in(ordered)
    with receiving.opened(holder, ordered, ids.random_word(8)) as opened:
        direct, failure = DirectHolder(opened), None
        try:
            with locks.acquired(owner, "directories", names):
                dispatch = Dispatch(ordered, opened.ticket)
                [copied] = its_sender.send(dispatch, direct, threading.Event(), system_stopwatch())
        except OSError as error:
            failure = error
        direct.stream.seek(0)
        try:
            versions = opened.commit_next(iter(alter(list(changes.decode(direct.stream.read)))))
        except receiving.CutOff:
            if failure is None:
                raise
    if failure is not None:
        raise failure
    return replace(copied, versions=versions)


class Pair:
    """Its owner keeps one sender, and so one journal, until `restart`. Call `close` after use."""

    def __init__(self, owner, holder, names=("v",), watches=None, **pace):
        self.owner, self.holder, self.names = machine(owner), machine(holder), names
        self.volumes = [self.owner.volumes / at(A, name) for name in names]
        self.volume = self.volumes[0]
        self.sent = []
        """The changes of the last copy."""
        self.family, self.watches = Family(), Watches(watches)
        folders = [at(A, name) for name in names]
        self.sender = Sender(self.owner, folders, self.family, self.watches, **pace)
        self.restart = self.sender.close
        for name, volume in zip(names, self.volumes, strict=True):
            volume.mkdir(parents=True, exist_ok=True)
            directories.adopt(self.owner, at(A, name), "id")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.sender.close()
        self.watches.close()

    def copy(self, alter=iter, ordered=None, **options):
        """Make a copy and return its version. `alter` may change what the holder gets."""

        def note(sent):
            self.sent = sent
            return alter(sent)

        ordered = ordered or order(*self.names, **options)
        self.copied = transfer(self.owner, self.holder, ordered, self.sender, note)
        return self.copied.versions[at(A, self.names[0])]

    def sent_bytes(self):
        return sum(len(each.data) for each in self.sent if isinstance(each, changes.Data))

    def arrive(self, name="v"):
        return arrived(self.holder, name)


def arrived(layout, name="v"):
    """Make a volume from whichever copy of it a machine has, and return its directory."""
    replica = directories.look(layout, B, None).copies[name]
    arriving.arrive(layout, Arrival(at(B, name), replica.identity, replica.version))
    return layout.volumes / at(B, name)


def described(top):
    """Return all that a copy must keep of a directory."""
    found = {}
    for path in (top, *top.rglob("*")):
        status, content = path.lstat(), None
        if stat.S_ISREG(status.st_mode):
            content = hashlib.sha256(path.read_bytes()).hexdigest(), status.st_nlink
        elif stat.S_ISLNK(status.st_mode):
            content = path.readlink()
        names = [] if path.is_symlink() else os.listxattr(path)
        attributes = {name: os.getxattr(path, name) for name in names if "selinux" not in name}
        owner = status.st_uid, status.st_gid
        name = str(path.relative_to(top))
        found[name] = status.st_mode, owner, status.st_mtime_ns, content, attributes
    return found


def aged(top):
    """Wait until the times of all files are old enough to show the next change."""
    newest = max(each.lstat().st_ctime_ns for each in (top, *top.rglob("*")))
    eventually(lambda: time.time_ns() > newest + 30_000_000, 30, lambda: "the files have aged")


def interrupted(top):
    """Return the holder `b` of a committed copy whose journal is not applied. `a` is its owner."""
    with tarfile.open(Path(__file__).parents[4] / "releases/formats/copies-1.tar.gz") as archive:
        archive.extractall(top, filter="data")
    return machine(top / "b")
