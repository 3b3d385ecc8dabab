"""The process that sends the changes of this machine's volumes to the machines that store their
copies.

Each line of its input is a JSON `Job`, which gets a thread, and each line of its output is a
`Report`. It exits as soon as its input is closed. It is a process of its own because it must be
able to die at any moment, which ends a pause.
"""

import contextlib
import gc
import os
import sys
import threading
import traceback
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import msgspec

from podling.aiokit.files.file_trees import remove_tree
from podling.aiokit.timing.clock import system_stopwatch
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.controlplane.controllers.storage.copies.disks import Order
from podling.operate.volumes.capture import writers
from podling.operate.volumes.capture.journal import Watches
from podling.operate.volumes.capture.moments import Stopped
from podling.operate.volumes.replication import locks, messages
from podling.operate.volumes.replication.holder import RemoteHolder
from podling.operate.volumes.replication.messages import Dispatch, Job, Reply, Report
from podling.operate.volumes.replication.sender import Sender

KEPT_SECONDS: Final = 300.0
"""For how long the journals of volumes are kept after their last transfer."""


class _Jobs:
    def __init__(self, layout: Layout) -> None:
        self._layout, self._watches = layout, Watches()
        self._lock = threading.Lock()
        self._stops: dict[int, threading.Event] = {}
        self._holders: dict[int, RemoteHolder] = {}
        self._idle: dict[tuple[str, ...], tuple[Sender, float]] = {}
        """The senders without a transfer, by their directories, each with its time of expiry."""

    def take(self, job: Job) -> None:
        if job.dispatch is not None:
            self._stops[job.number] = threading.Event()
            threading.Thread(target=self._run, args=(job.number, job.dispatch, job.asked)).start()
        elif stop := self._stops.get(job.number):
            stop.set()
            if holder := self._holders.get(job.number):
                # This leaves a sender the time to pass on what it has read.
                threading.Timer(1.0, holder.interrupt).start()

    def expire(self, wanted: tuple[str, ...] = ()) -> None:
        """Close the idle senders that have expired, or that have some of the `wanted` volumes."""
        with self._lock:
            for folders, (sender, expiry) in list(self._idle.items()):
                if expiry < system_stopwatch() or {*folders} & {*wanted}:
                    del self._idle[folders]
                    sender.close()

    def _run(self, number: int, dispatch: Dispatch, asked: float) -> None:
        order, stop, sizes = dispatch.order, self._stops[number], dict[str, int]()
        try:
            machine = roster.load(self._layout).named(order.holder.removeprefix("node-"))
            holder = RemoteHolder(self._layout, machine, dispatch.ticket.token)
            self._holders[number] = holder
            with self._sender(order) as sender:
                if stop.is_set():
                    raise Stopped("the copy was cancelled")
                sizes = sender.sizes
                for copied in sender.send(dispatch, holder, stop, asked):
                    if copied.is_following:
                        self._report(Report(number, Reply(copied), sizes))
            self._report(Report(number, Reply(copied), sizes))
        except (OSError, ValueError, LauncherError) as error:
            self._report(Report(number, messages.error_reply(error), sizes))
        except Exception as error:  # noqa: BLE001 (one volume must not end the others' copies)
            traceback.print_exc()
            self._report(Report(number, messages.error_reply(error), sizes))
        finally:
            self._holders.pop(number, None)
            del self._stops[number]

    @contextlib.contextmanager
    def _sender(self, order: Order) -> Iterator[Sender]:
        layout, folders = self._layout, tuple(each.folder for each in order.sources)
        with locks.acquired(layout, "directories", messages.names_in(order)):
            with self._lock:
                sender, _ = self._idle.pop(folders, (None, 0.0))
            self.expire(folders)
            if sender is None:
                sender = Sender(layout, folders, writers.PodWriters(layout, folders), self._watches)
            try:
                yield sender
            finally:
                if any(each.closed for each in order.sources):
                    sender.close()
                with self._lock:
                    self._idle[folders] = sender, system_stopwatch() + KEPT_SECONDS

    def _report(self, report: Report) -> None:
        with self._lock:
            sys.stdout.buffer.write(msgspec.json.encode(report) + b"\n")
            sys.stdout.buffer.flush()


def _main() -> None:
    layout = Layout(Path(sys.argv[1]))
    gc.freeze()
    writers.prepare_process()
    remove_tree(layout.volumes / ".indexes.1")  # The previous release kept its hashes there.
    jobs = _Jobs(layout)

    def keep_expiring() -> None:
        while not threading.Event().wait(KEPT_SECONDS / 5):
            jobs.expire()

    threading.Thread(target=keep_expiring).start()
    try:
        for line in sys.stdin.buffer:
            jobs.take(msgspec.json.decode(line, type=Job))
    finally:
        os._exit(0)


if __name__ == "__main__":
    _main()
