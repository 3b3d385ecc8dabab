"""The process that sends the changes of this machine's volumes to the machines that store their
copies.

Each line of its input is a JSON `Dispatch`, which it answers with a line of JSON `Reply`. It exits
as soon as its input is closed. `operate.volumes.sending` explains why this needs a separate
process.
"""

import contextlib
import gc
import os
import queue
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

import msgspec

from podling.aiokit.files import file_trees
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.controlplane.controllers.storage.copies.disks import Copied, Replica, Source
from podling.kube.objects.volume_state import OUTDATED, Mark
from podling.node.runtime.official_images.written_volumes import WrittenVolumes
from podling.operate.volumes import sending
from podling.operate.volumes.capture import Writers
from podling.operate.volumes.replication import change_stream, directories, index, locks, messages
from podling.operate.volumes.replication.change_stream import ChangeStream
from podling.operate.volumes.replication.changes import Commit, Finish, Start
from podling.operate.volumes.replication.difference import Difference
from podling.operate.volumes.replication.index import Index
from podling.operate.volumes.replication.messages import Base, Dispatch, Reply

type Connect = Callable[[], contextlib.AbstractContextManager[Callable[[bytes], None]]]


def send(layout: Layout, dispatch: Dispatch, connect: Connect, writers: Writers) -> Copied:
    """Send the changes of the requested volumes, as of one point in time, to the machine that
    stores their copies.

    Raises OSError, and ValueError for an invalid order.
    """
    began = time.clock_gettime(time.CLOCK_MONOTONIC)
    order, ticket = dispatch.order, dispatch.ticket
    messages.checked_name(ticket.token)
    with locks.acquired(layout, "directories", messages.names_in(order)):
        marks, found = directories.admit(layout, order.sources), {}
        for source, mark in zip(order.sources, marks, strict=True):
            if known := _index(layout, source, mark, ticket.bases.get(source.folder)):
                found[source.folder] = known
        with (
            connect() as send_bytes,
            contextlib.closing(ChangeStream(send_bytes, layout.volumes, writers)) as out,
        ):
            copied, moment = _transfer(layout, dispatch, found, out)
    return msgspec.structs.replace(copied, delay=moment - began)


def _index(layout: Layout, source: Source, mark: Mark, base: Base | None) -> Index | None:
    """Return the index of block hashes that matches the receiving machine's copy, or None. Delete
    the volume's other indexes.
    """
    if base is None or base.replica.identity != source.identity:
        index.keep_only(layout, source.folder)
        return None
    if base.replica.version > mark.version:
        raise OSError(OUTDATED)
    index.keep_only(layout, source.folder, base.token and messages.checked_name(base.token))
    return index.load(layout, source.folder, base.token) if base.token else None


def _transfer(
    layout: Layout, dispatch: Dispatch, found: dict[str, Index], out: ChangeStream
) -> tuple[Copied, float]:
    order, bases = dispatch.order, dispatch.ticket.bases
    paths = {each.folder: layout.volumes / each.folder for each in order.sources}
    indexes = {folder: found.get(folder) or Index() for folder in paths}
    for position, (folder, path) in enumerate(paths.items()):
        is_known = folder in found
        out.write(Start(position, bases[folder].token) if is_known else _first(position, path))
    out.flush()
    changed, difference = set(), Difference(paths, indexes, out.write, out, order.pause)
    with contextlib.closing(difference):
        if not (is_idle := difference.is_idle()):
            difference.take()
        for source in order.sources:
            folder, old = source.folder, indexes[source.folder]
            new, has_sent = (old, False) if is_idle else difference.describe(folder)
            written_by = tuple(WrittenVolumes(layout.volumes).within(paths[folder]))
            indexes[folder] = new = msgspec.structs.replace(new, written_by=written_by)
            is_same = not has_sent and written_by == old.written_by
            if not (is_same and _is_current(bases[folder].replica, source, order.cluster)):
                changed.add(folder)
            if folder in changed or new != old:
                token = dispatch.ticket.token if folder in changed else bases[folder].token
                # A volume must be able to leave a full disk, and then needs no index.
                with contextlib.suppress(OSError) if source.closed else contextlib.nullcontext():
                    index.save(layout, folder, token, new)
    marks, versions = directories.admit(layout, order.sources, changed), {}
    for position, (folder, mark) in enumerate(zip(paths, marks, strict=True)):
        versions[folder] = mark.version if folder in changed else bases[folder].replica.version
        out.write(Finish(position, versions[folder], indexes[folder].written_by))
    out.write(Commit())
    out.flush()
    sizes = {name: sum(f.size - f.skipped for f in each.files) for name, each in indexes.items()}
    return Copied(versions, sizes, 0.0), difference.moment


def _is_current(replica: Replica, source: Source, cluster: int) -> bool:
    """Return whether a copy without changes may keep its version number: this cluster made it, and
    it is at least the version that the controller expects.
    """
    return replica.cluster == cluster and replica.version >= source.version


def _first(position: int, path: Path) -> Start:
    """Return the first message of a transfer of a whole volume. It has the volume's size, so that a
    receiver without enough space can refuse at once.
    """
    sizes = {}
    with contextlib.suppress(OSError):  # Its pods are changing it.
        for parent, name, _ in file_trees.walk(path):
            status = os.lstat(name, dir_fd=parent)
            sizes[status.st_ino] = min(status.st_size, status.st_blocks * 512)
    return Start(position, "", sum(sizes.values()))


def _answer(layout: Layout, line: bytes) -> Reply[Copied] | Reply[None]:
    try:
        dispatch = msgspec.json.decode(line, type=Dispatch)
        order = dispatch.order
        holder = roster.load(layout).named(order.holder.removeprefix("node-"))
        writers = sending.PodWriters(layout, [each.folder for each in order.sources], order.pause)
        token = dispatch.ticket.token
        return Reply(
            send(layout, dispatch, lambda: change_stream.connected(layout, holder, token), writers)
        )
    except (OSError, ValueError, LauncherError) as error:
        return messages.error_reply(error)


def _main() -> None:
    layout, lines = Layout(Path(sys.argv[1])), queue.SimpleQueue[bytes]()

    def read() -> None:
        with open(0, "rb", closefd=False) as given:
            for line in given:
                lines.put(line)
        os._exit(0)

    gc.set_threshold(100_000)  # A listing has many objects and no cycles.
    sending.prepare_process()
    threading.Thread(target=read, daemon=True).start()
    while True:
        sys.stdout.buffer.write(msgspec.json.encode(_answer(layout, lines.get())) + b"\n")
        sys.stdout.buffer.flush()


if __name__ == "__main__":
    _main()
