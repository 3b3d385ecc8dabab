"""Sends moments of a group of volumes to the machine that stores their copies."""

import contextlib
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Protocol

from podling.aiokit.timing.clock import system_stopwatch
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.disks import Copied, HolderError, Order
from podling.kube.objects.volume_state import OUTDATED, Version
from podling.node.runtime.official_images.written_volumes import WrittenVolumes
from podling.node.runtime.shim import process_table
from podling.operate.volumes import trees
from podling.operate.volumes.capture.change_stream import ChangeStream
from podling.operate.volumes.capture.journal import Watches
from podling.operate.volumes.capture.moments import PATIENCE, Capture, NoMoment, Stopped, Writers
from podling.operate.volumes.changes import Commit, Finish, Known, Put, Start, WrittenBy
from podling.operate.volumes.replication import directories, messages, store
from podling.operate.volumes.replication.messages import Dispatch, Draft, Ticket

CHECK_SECONDS: Final = 30.0
"""The longest time between two checks of an unchanged volume's metadata."""
CLOSED_PATIENCE: Final = 5.0
STILL_SECONDS: Final = 0.5
"""For how long a volume without pods must stay unchanged, so that a person who is emptying it does
not first empty most of its copy.
"""


class Holder(Protocol):
    """The other side of one transfer; see `holder.RemoteHolder`."""

    def describe(self) -> Iterable[Known | Put | Commit]: ...

    def connected(self) -> AbstractContextManager[Callable[[bytes], None]]: ...


@dataclass(slots=True)
class _Copy:
    """What the holder has of one volume, if it has got all that was sent."""

    token: str = ""
    version: Version | None = None
    """Its committed version, or None if the next commit needs a new one."""
    written_by: WrittenBy | None = None
    committed: int = 0
    """The value of `Difference.sent` at the last commit."""


class Sender:
    """Keeps the journals of some volumes between their transfers. Call `close` after use."""

    def __init__(
        self,
        layout: Layout,
        folders: Sequence[str],
        writers: Writers,
        watches: Watches,
        patience: float = PATIENCE,
        new_capture: Callable[[Sequence[Path], Writers, Watches, str], Capture] = Capture,
    ) -> None:
        """`patience` is the seconds without a moment after which pods are paused."""
        self._patience, self._new_capture = patience, new_capture
        self._layout, self._folders = layout, folders
        self._writers, self._watches = writers, watches
        self._capture: Capture | None = None
        self._copies: list[_Copy] = []
        self.sizes: dict[str, int] = {}

    def close(self) -> None:
        if self._capture is not None:
            self._capture.close()
            self._capture = None

    def send(
        self, dispatch: Dispatch, holder: Holder, stop: threading.Event, began: float
    ) -> Iterator[Copied]:
        """Carry out an order, and yield the result of each commit that changes a copy, and of the
        first. Following copies end when `stop` is set. Delays count from `began`, the time of the
        request; any time that passed before it makes all of the copies look older.

        The caller must hold the directories' locks. Raises OSError, and ValueError for an invalid
        order.
        """
        order, ticket = dispatch.order, dispatch.ticket
        messages.checked_name(ticket.token)
        for source, mark in zip(
            order.sources, directories.admit(self._layout, order.sources), strict=True
        ):
            base = ticket.bases.get(source.folder)
            if (
                base
                and base.replica.identity == mark.identity
                and base.replica.version > mark.version
            ):
                raise OSError(OUTDATED)
        try:
            with store.database_errors():
                capture = self._resume(order, ticket, holder)
                with holder.connected() as send_bytes:
                    out = ChangeStream(send_bytes, self._layout.volumes)
                    with self._counted(capture, ticket, out):
                        copied = self._first(capture, dispatch, out, stop, began)
                        if copied.is_following:
                            yield copied
                            yield from self._follow(capture, order, out, stop, began)
        except NoMoment, Stopped:
            raise
        except Exception:
            self.close()  # Its index may no longer say what was sent.
            raise
        yield copied

    def _resume(self, order: Order, ticket: Ticket, holder: Holder) -> Capture:
        """Return a capture whose indexes describe what the holder has."""
        drafts = []
        for position, folder in enumerate(self._folders):
            if ticket.drafts is not None:
                drafts.append(ticket.drafts[folder])
            elif self._capture is not None and folder in ticket.bases:
                drafts.append(Draft(ticket.bases[folder].token, self._copies[position].written_by))
            else:
                drafts.append(Draft("", None))
        capture = self._capture
        if (
            capture is None
            or any(each.tree.is_replaced() for each in capture.volumes)
            or [each.token or None for each in self._copies] != [each.token for each in drafts]
        ):
            self.close()
            drafts = drafts if ticket.drafts is not None else [Draft("", None)] * len(drafts)
            self._capture = capture = self._described(holder, any(each.token for each in drafts))
        self._copies = []
        for source, draft, volume in zip(order.sources, drafts, capture.volumes, strict=True):
            base, version = ticket.bases.get(source.folder), None
            # An unchanged copy keeps its version if this cluster made it, and expects no later one.
            if (
                base
                and base.replica.cluster == order.cluster
                and base.replica.version >= source.version
            ):
                version = base.replica.version
            self._copies.append(_Copy(draft.token, version, draft.written_by, volume.sent))
        return capture

    def _described(self, holder: Holder, has_drafts: bool) -> Capture:
        roots = [self._layout.volumes / each for each in self._folders]
        with contextlib.ExitStack() as closing:
            capture = self._new_capture(
                roots, self._writers, self._watches, process_table.boot_id()
            )
            closing.callback(capture.close)
            for fact in holder.describe() if has_drafts else [Commit()]:
                if isinstance(fact, Commit):
                    closing.pop_all()
                    return capture
                if fact.volume < len(roots):
                    capture.volumes[fact.volume].learn(fact)
        raise HolderError("the description of the stored copy was cut off")

    @contextlib.contextmanager
    def _counted(self, capture: Capture, ticket: Ticket, out: ChangeStream) -> Iterator[None]:
        """Name the state in which the block leaves each draft, as the holder does."""
        before = [each.sent for each in capture.volumes]
        try:
            yield
        except NoMoment, Stopped:
            with contextlib.suppress(HolderError):
                out.flush()
            raise
        finally:
            for copy, volume, earlier in zip(self._copies, capture.volumes, before, strict=True):
                is_committed = ticket.drafts is None and copy.committed == volume.sent
                if volume.sent > earlier and not is_committed:
                    copy.token = messages.state_after(ticket.token, volume.sent - earlier)

    def _first(
        self,
        capture: Capture,
        dispatch: Dispatch,
        out: ChangeStream,
        stop: threading.Event,
        began: float,
    ) -> Copied:
        order, ticket = dispatch.order, dispatch.ticket
        for position, (folder, copy) in enumerate(zip(self._folders, self._copies, strict=True)):
            size = 0 if copy.token else trees.size(self._layout.volumes / folder)
            out.write(Start(position, copy.token, size))
            self.sizes[folder] = size or self.sizes.get(folder, 0)
        out.flush()
        is_closed = any(each.closed for each in order.sources)
        if is_closed:
            capture.audit()
        elif not order.is_optional:
            stop.wait(capture.rest_until - system_stopwatch())
        versions = [each.version for each in self._copies]
        patience = CLOSED_PATIENCE if is_closed else 0.0 if order.is_optional else self._patience
        moment = self._take(capture, 0.0 if order.is_optional else order.pause, out, stop, patience)
        copied = self._commit(capture, order, out, moment - began, checks=True)
        for copy, version in zip(self._copies, versions, strict=True):
            if ticket.drafts is None and copy.version != version:
                copy.token = ticket.token
        is_following = bool(order.interval) and ticket.drafts is not None and not is_closed
        return Copied(copied.versions, copied.sizes, copied.delay, is_following)

    def _follow(
        self, capture: Capture, order: Order, out: ChangeStream, stop: threading.Event, began: float
    ) -> Iterator[Copied]:
        started = checked = committed = system_stopwatch()
        while True:
            stop.wait(max(started + order.interval, capture.rest_until) - system_stopwatch())
            started, had_processes = system_stopwatch(), capture.has_processes
            if any(each.tree.is_replaced() for each in capture.volumes):
                raise OSError("its directory was replaced")
            moment = self._take(capture, order.pause, out, stop, self._patience)
            has_changed = self._has_sent(capture)
            if has_changed and not capture.has_processes and started < committed + CHECK_SECONDS:
                stop.wait(STILL_SECONDS)
                if not capture.is_still():
                    continue
            checks = started > checked + CHECK_SECONDS or had_processes != capture.has_processes
            checked = started if checks or has_changed else checked
            copied = self._commit(capture, order, out, moment - began, checks=checks or has_changed)
            committed = started
            if has_changed:
                yield Copied(copied.versions, copied.sizes, copied.delay, is_following=True)

    def _take(
        self,
        capture: Capture,
        pause: float,
        out: ChangeStream,
        stop: threading.Event,
        patience: float,
    ) -> float:
        try:
            return capture.take(out, pause, stop, patience)
        finally:
            for folder, volume in zip(self._folders, capture.volumes, strict=True):
                if b"" not in volume.pending or folder not in self.sizes:
                    self.sizes[folder] = volume.index.size

    def _has_sent(self, capture: Capture) -> bool:
        pairs = zip(self._copies, capture.volumes, strict=True)
        return any(copy.committed != volume.sent for copy, volume in pairs)

    def _commit(
        self, capture: Capture, order: Order, out: ChangeStream, delay: float, *, checks: bool
    ) -> Copied:
        """Commit the last moment. With `checks`, which any change needs, first see that the
        directories still hold the volumes, and give those that have changed a new version.
        """
        copies = dict(zip(self._folders, self._copies, strict=True))
        if checks:
            written = WrittenVolumes(self._layout.volumes)
            for (folder, copy), volume in zip(copies.items(), capture.volumes, strict=True):
                written_by = tuple(written.within(self._layout.volumes / folder))
                if (copy.committed, copy.written_by) != (volume.sent, written_by):
                    copy.version, copy.written_by = None, written_by
            raised = [folder for folder, copy in copies.items() if copy.version is None]
            used = () if any(each.closed for each in order.sources) else self._writers.used
            marks = directories.admit(self._layout, order.sources, raised, used)
            for copy, volume, mark in zip(self._copies, capture.volumes, marks, strict=True):
                copy.version, copy.committed = copy.version or mark.version, volume.sent
        versions = {}
        for position, (folder, copy) in enumerate(copies.items()):
            assert copy.version is not None and copy.written_by is not None
            out.write(Finish(position, copy.version, copy.written_by))
            versions[folder] = copy.version
        out.write(Commit(delay))
        out.flush()
        return Copied(versions, dict(self.sizes), delay)
