"""Checks the incoming changes of one volume, and stages them.

The sender is not trusted. Whatever could make the copy unusable is refused while the earlier copy
is still intact.
"""

import contextlib
import os
import re
import stat
from contextlib import AbstractContextManager
from typing import Final

from podling.aiokit.files import room
from podling.aiokit.files.file_trees import remove_tree
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Replica, Source
from podling.kube.objects import own_volumes
from podling.node.volume_marks import VolumeMarks
from podling.operate.volumes import attributes, unpacking
from podling.operate.volumes.capture.difference import Difference
from podling.operate.volumes.capture.journal import Journal, Watches
from podling.operate.volumes.changes import Data, Edit, Finish, Item, Put, Start
from podling.operate.volumes.replication import arriving, content, store
from podling.operate.volumes.replication.content import Content, Damaged
from podling.operate.volumes.replication.messages import Draft, state_after
from podling.operate.volumes.replication.store import Head, Store

CHECKPOINT_BYTES: Final = 32 << 20
"""The most that a crash of this machine loses of a transfer."""
ROOM_BYTES: Final = 1 << 18
"""How much is staged between two looks at the free space."""
_CHANGE_BYTES: Final = 300
_WRITER: Final = re.compile(r"[\w-][\w.-]{0,200}")


class Staging:
    """Leave `closing` after use. Its methods raise OSError, ValueError and sqlite3.Error."""

    def __init__(self, layout: Layout, source: Source, its_store: Store, token: str) -> None:
        self._layout, self._source, self.store, self._token = layout, source, its_store, token
        self.folder = source.folder
        self.head = its_store.settle()
        self.closing = contextlib.ExitStack()
        self.content: Content | None = None
        self._is_started = False
        self._finish: Finish | None = None
        self._count = self._unsaved = 0
        self._unchecked = ROOM_BYTES
        self._storable: set[object] = {(0, 0)}
        """The owners, and the sets of attributes, that this machine was found to store."""

    def prepare(self, node: str) -> None:
        """Open the best base for the changes that this machine has: what an earlier transfer has
        staged, the copy, or the directory that the volume has left behind on this node.
        """
        if content.exists(self.store.path, self.store.spare_slot()):
            with contextlib.suppress(Damaged), store.database_errors():
                if (spare := self._use_spare()).staged and not spare.committed:
                    spare.check()
                    return
        self._drop_spare()
        if self._has_base():
            with contextlib.suppress(Damaged), self.store.opened() as found:
                found.check()
                found.hash_adopted()
            self.head = self.store.head()
        if self._has_base():
            self._use(self.store.opened())
        else:
            self._seed(own_volumes.folder_on(node, self.folder))

    def draft(self) -> Draft:
        head = self.head
        state = self.content.staged if self.content else ""
        return Draft(state, head.written_by if head and self._is_committed() else None)

    def take(self, change: Start | Edit | Finish) -> None:
        if self._finish or isinstance(change, Start) == self._is_started:
            raise ValueError("the received changes of a volume are out of order")
        if isinstance(change, Start):
            self._start(change)
        elif isinstance(change, Finish):
            self._finish = change
        else:
            self.write(change)

    def write(self, change: Edit) -> None:
        assert self.content is not None
        size = _CHANGE_BYTES + (len(change.data) if isinstance(change, Data) else 0)
        self._unchecked += size
        if self._unchecked >= ROOM_BYTES:
            room.check(self.store.path, size)
            self._unchecked = 0
        if isinstance(change, Put):
            self._check_item(change.item)
        self.content.stage(change)
        self._count, self._unsaved = self._count + 1, self._unsaved + size
        if self._unsaved >= CHECKPOINT_BYTES:
            self.checkpoint()

    def check(self) -> None:
        """Seeding is never cut short."""

    def checkpoint(self) -> None:
        if self.content and self._unsaved:
            self.content.checkpoint(state_after(self._token, self._count))
            self._unsaved = 0

    def next_head(self, cluster: int, began: float) -> Head:
        """Make the changes durable, and return the head that commits them. Without any, that is
        the present head.
        """
        finish, self._finish = self._finish, None
        if finish is None or self.content is None:
            raise ValueError("the transfer has left out one of the requested volumes")
        source, head, version = self._source, self.head, finish.version
        replica = Replica(cluster, source.identity, version)
        if version.epoch != source.version.epoch or version < source.version:
            raise ValueError("the received volume has another version than was requested")
        self.checkpoint()
        if head and head.replica.identity == replica.identity:
            if head.replica == replica and self._is_committed():
                return head
            if version <= head.replica.version:
                raise OSError("the stored copy is newer than the volume that was sent")
        for writer, below in finish.written_by:
            if below != ".":
                unpacking.check_path(os.fsencode(below))
            if not _WRITER.fullmatch(writer) or "\0" in below:
                raise ValueError(
                    f"{writer!r} is not a valid name for the program that wrote a database"
                )
        place = self.content.slot, self.content.staged
        return Head(replica, self._token, finish.written_by, False, began, store.FORMAT, *place)

    def validate(self) -> int:
        """Check the staged content as a whole, and return the bytes that merging it may need."""
        assert self.content is not None
        return self.content.validate()

    def make_way(self) -> None:
        """If the stored copy holds unrelated data under this volume's name, move it to the
        `set-aside` directory, so that it is not overwritten.
        """
        if self.head and self.head.replica.identity != self._source.identity:
            arriving.set_aside(self._layout, self.store)

    def merge(self, head: Head) -> None:
        """Apply the changes that `head` has committed."""
        assert self.content is not None
        self.content.merge()
        earlier, self.head = self.head, head
        if earlier and earlier.slot != head.slot:
            content.remove(self.store.path, earlier.slot)
            remove_tree(self.store.tree)

    def _start(self, start: Start) -> None:
        self._is_started = True
        if start.base and start.base == self.draft().token:
            return
        self._drop_spare()
        if start.base and not (self.head and self._has_base() and start.base == self.head.token):
            raise ValueError(
                "the received changes are based on a copy that this machine does not have"
            )
        self.store.discard_staged()
        store.make_folder(self._layout)
        if start.base:
            self._use(self.store.opened())
        else:
            room.check(self._layout.volumes, start.size)
            self._use_spare()

    def _seed(self, folder: str) -> None:
        """Stage the files of a directory that is an earlier state of the volume, if it exists."""
        mark = VolumeMarks(self._layout.volumes).read(folder)
        if mark is None or mark.identity != self._source.identity:
            return
        token, self._token = self._token, f"{self._token}-seed"
        try:
            store.make_folder(self._layout)
            self._use_spare()
            files = Difference(0, self._layout.volumes / folder, Journal(Watches(0)), "")
            with contextlib.closing(files):
                files.update(self)
            self.checkpoint()
        except OSError:  # The volume is then sent as a whole.
            self._drop_spare()
        self._token, self._count, self._unsaved = token, 0, 0

    def _has_base(self) -> bool:
        head = self.head
        return bool(head and head.token and head.replica.identity == self._source.identity)

    def _is_committed(self) -> bool:
        head, found = self.head, self.content
        return bool(head and found and (head.slot, head.state) == (found.slot, found.staged))

    def _use(self, opening: AbstractContextManager[Content]) -> Content:
        self.content = self.closing.enter_context(opening)
        return self.content

    def _use_spare(self) -> Content:
        return self._use(contextlib.closing(Content(self.store.path, self.store.spare_slot())))

    def _drop_spare(self) -> None:
        self.closing.close()
        self.content = None
        content.remove(self.store.path, self.store.spare_slot())

    def _check_item(self, item: Item) -> None:
        entry, kind = item.entry, stat.S_IFMT(item.entry.mode)
        unpacking.check_item(item)
        key = (entry.uid, entry.gid, *((kind, item.attributes) if item.attributes else ()))
        if key not in self._storable:
            attributes.check(item, self.store.path / "probe")
            if len(self._storable) < 1000:
                self._storable.add(key)
