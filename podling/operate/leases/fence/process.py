"""The fence's program. Its arguments are VOLUMES, FOLDER, the node's data, and a `StandIn`.

It kills the containers shortly before the deadline, and a timer resumes it for that if it was
stopped. If that fails, another timer kills the fence at the deadline, which sets off `Pipes`. Only
other threads use the disk and the network, so that neither can keep it from following renewals.
"""

import contextlib
import os
import resource
import signal
import sys
import threading
from pathlib import Path
from typing import Final

from podling.node import lease_files
from podling.node.lease_files import LeaseFile, Stage
from podling.node.runtime.shim import process_table
from podling.operate.leases.fence import stand_in
from podling.operate.leases.fence.stand_in import StandIn
from podling.operate.leases.fence.triggers import KernelTimer, Pipes
from podling.operate.leases.fence.victims import Victims

INTERVAL: Final = 0.5
EARLY: Final = 0.3
"""The seconds before the deadline at which the fence itself kills the containers."""


class _Fence:
    def __init__(self, file: LeaseFile, victims: Victims, asker: StandIn) -> None:
        self._file, self._victims, self._asker = file, victims, asker
        self._pids: set[int] = set()
        self._has_searched = threading.Event()
        self._renewed = 0.0
        """The deadline of the last renewal that the fence has got by itself."""

    def run(self) -> None:
        file, pipes, deadline = self._file, Pipes(), 0.0
        file.claim_as_fence(deadline)
        for work in self._search, self._stand_in:
            threading.Thread(target=work, daemon=True).start()
        self._has_searched.wait()
        waking, killing = KernelTimer(signal.SIGCONT), KernelTimer(signal.SIGKILL)
        while not file.is_removed() and (stage := file.read().stage) is not Stage.ALONE:
            agent = file.agent()
            if stage is Stage.HELD:
                deadline = max(deadline, self._renewed, agent.deadline if agent else 0.0)
            if (left := deadline - EARLY - lease_files.now()) <= 0:
                process_table.kill_all(filter(None, map(process_table.stat, self._pids)))
                self._victims.kill()
                return
            killing.set(deadline)
            waking.set(deadline - EARLY)
            pipes.aim_at(self._pids)
            file.claim_as_fence(deadline)
            threading.Event().wait(min(INTERVAL, left))
        pipes.aim_at(())

    def _search(self) -> None:
        # A thread that hangs in the disk must not keep the pipes open after our death.
        with contextlib.suppress(OSError):
            if sys.platform == "linux":
                os.unshare(os.CLONE_FILES)
        while True:
            with contextlib.suppress(OSError):  # A record was removed while it was read.
                self._pids = self._victims.processes()
                self._has_searched.set()
            threading.Event().wait(INTERVAL)

    def _stand_in(self) -> None:
        node_seen = lease_files.now()
        while True:
            asked, held = lease_files.now(), self._file.read()
            if stand_in.is_locked(self._asker.node_lock):
                node_seen = asked
            is_due = held.stage is Stage.HELD and asked < node_seen + stand_in.NODE_SECONDS
            if is_due and not self._file.agent() and self._asker.ask(held.term, held.seconds / 3):
                self._renewed = asked + held.seconds
            threading.Event().wait(2 * INTERVAL)


def _main() -> None:
    volumes, folder, node, *asker = sys.argv[1:]
    if os.fork():
        os._exit(0)
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    with contextlib.suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with contextlib.suppress(FileNotFoundError, BlockingIOError):
        _Fence(LeaseFile(Path(volumes), folder), Victims(Path(node), folder), StandIn(*asker)).run()
    os._exit(0)


if __name__ == "__main__":
    _main()
