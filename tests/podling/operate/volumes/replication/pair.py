"""An owner and a holder in this process, whose changes travel through memory."""

import contextlib
import hashlib
import io
import os
import stat
import tarfile
from pathlib import Path

from msgspec.structs import replace

from podling.aiokit.system import ids
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Arrival
from podling.operate.volumes.replication import (
    arriving,
    changes,
    directories,
    index,
    receiving,
    sender,
)
from podling.operate.volumes.replication.messages import Dispatch, Ticket
from tests.contract.disks import A, B, at, order
from tests.podling.operate.volumes.families import Family
from tests.waiting import eventually


def machine(root):
    (root / "run").mkdir(parents=True, exist_ok=True)
    return Layout(root)


def transfer(owner, holder, ordered, writers, alter=iter):
    """Carry out an order, and return the owner's answer with the versions that were committed."""
    token, stream, answers = ids.random_word(8), io.BytesIO(), []

    def ask(bases):
        dispatch = Dispatch(ordered, Ticket(token, bases))
        connection = contextlib.nullcontext(stream.write)
        answers.append(sender.send(owner, dispatch, lambda: connection, writers))
        stream.seek(0)
        return alter(list(changes.decode(stream.read)))

    versions = receiving.receive(holder, ordered, token, ask)
    return replace(answers[0], versions=versions)


class Pair:
    def __init__(self, owner, holder, names=("v",)):
        self.owner, self.holder, self.names = machine(owner), machine(holder), names
        self.volumes = [self.owner.volumes / at(A, name) for name in names]
        self.volume = self.volumes[0]
        self.sent = []
        """The changes of the last copy."""
        for name, volume in zip(names, self.volumes, strict=True):
            volume.mkdir(parents=True, exist_ok=True)
            directories.adopt(self.owner, at(A, name), "id")

    def copy(self, writers=None, alter=iter, **options):
        """Make a copy and return its version. `alter` may change what the holder gets."""

        def note(sent):
            self.sent = sent
            return alter(sent)

        ordered = order(*self.names, **options)
        copied = transfer(self.owner, self.holder, ordered, writers or Family(), note)
        return copied.versions[at(A, self.names[0])]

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


def settled(pair):
    """Copy until the times of all files are old enough to show the next change."""

    def is_trusted():
        pair.copy()
        folder = index.place(pair.owner, at(A))
        found = [index.load(pair.owner, at(A), each.name) for each in folder.iterdir()]
        return len(found) == 1 and all(changed for _, changed in found[0].changed)

    eventually(is_trusted, 30, lambda: "the files have aged")


def interrupted(top):
    """Return the holder `b` of a committed copy whose journal is not applied. `a` is its owner."""
    with tarfile.open(Path(__file__).parents[4] / "releases/formats/copies-1.tar.gz") as archive:
        archive.extractall(top, filter="data")
    return machine(top / "b")
