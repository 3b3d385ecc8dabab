"""The final sync of `podling down`, which sends the last writes of this machine's volumes to their
copies on other machines.

If the machine is then removed, its volumes start from those copies and lose nothing.
"""

import contextlib
from collections.abc import Callable, Iterator

import msgspec

from podling.aiokit.system import os_errors
from podling.aiokit.text.terminal_text import one_line
from podling.aiokit.tls.tls_contexts import mutual_context
from podling.cluster.clients.api_client import ApiProbe, ProbeError, ProbeSession
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.machines import membership, roster
from podling.cluster.machines.machine_messages import FinalSync, Report
from podling.cluster.machines.roster import Roster
from podling.cluster.network.addresses import AGENT_PORT
from podling.cluster.state import cluster_file
from podling.cluster.state.cluster_file import AGENT
from podling.cluster.waiting import Deadline, WaitTimeout
from podling.kube.objects import own_volumes
from podling.launcher import shutdown_time, supervision
from podling.launcher.forking import process_lock

SECONDS = 60.0
ASK_SECONDS = 4.0
POLL_SECONDS = 0.2
FAILURES_MAX = 3
"""How many requests in a row may fail, as they do while the control plane elects a leader."""
NAMED = 3


def is_needed(layout: Layout) -> bool:
    """Return whether this machine is running and has volumes that may have copies elsewhere."""
    if not layout.roster.exists() or process_lock.holder(layout.lock(AGENT)) is None:
        return False
    try:
        cluster, known = cluster_file.load(layout.cluster_file), roster.load(layout)
    except LauncherError, OSError:  # A damaged cluster must still stop.
        return False
    me = cluster.machine and known.find(cluster.machine.uid)
    if not me or cluster.strict or sum(each.has_node for each in known.machines) < 2:
        return False
    return any(layout.volumes.glob(f"{own_volumes.LOCAL}/{me.node_name}/[!.]*"))


def leave_copies(layout: Layout, say: Callable[[str], None], seconds: float = SECONDS) -> None:
    """Have the last writes of this machine's volumes sent to their copies, and wait until that is
    done.

    The node and its pods must already have stopped. A failure gives only a warning.
    """
    seconds = min(seconds, shutdown_time.left() * shutdown_time.STEP_SHARE)
    try:
        me = membership.entry(cluster_file.load(layout.cluster_file))
        tls = mutual_context(layout.certificate(AGENT), layout.key(AGENT), layout.certificate("ca"))
        with ApiProbe(tls).session(ASK_SECONDS) as session:
            why = _Request(session, roster.load(layout), me.address).follow(Deadline(seconds, say))
    except (LauncherError, OSError) as error:
        why = os_errors.describe(error)
    if why:
        text = f"warning: cannot leave a complete copy of every volume: {one_line(why)}"
        say(text)
        if supervision.is_exec_stop():
            with contextlib.suppress(OSError):
                layout.final_sync_warning.write_text(text)


@contextlib.contextmanager
def relayed(layout: Layout, say: Callable[[str], None]) -> Iterator[None]:
    """After the block, print any warning about uncopied volumes from a `podling down` that systemd
    ran during it.

    The user would not see that command's own output.
    """
    with contextlib.suppress(OSError):
        layout.final_sync_warning.unlink()
    yield
    with contextlib.suppress(OSError):
        say(layout.final_sync_warning.read_text())


class _Request:
    def __init__(self, session: ProbeSession, known: Roster, own_address: str) -> None:
        self._session = session
        self._own_address = own_address
        self._replicas = sorted(known.replicas, key=lambda each: each.address != own_address)
        self._progress = FinalSync()
        self._failures = 0

    def follow(self, deadline: Deadline) -> str:
        """Wait until the last writes of the machine's volumes have been copied. Return why that
        failed for some of them, or "".
        """

        def what() -> str:
            return (
                f"complete copies of {', '.join(self._progress.pending[:NAMED]) or 'the volumes'}"
            )

        try:
            deadline.wait_for(self._has_ended, what, POLL_SECONDS)
        except (ProbeError, msgspec.DecodeError, WaitTimeout) as error:
            return error.message if isinstance(error, ProbeError) else str(error)
        failed = [f"{name} ({why})" for name, why in self._progress.failed.items()]
        if len(failed) > NAMED:
            return f"{', '.join(failed[:NAMED])} and {len(failed) - NAMED} more"
        return ", ".join(failed)

    def _has_ended(self) -> bool:
        # The own agent knows at once whether there is a quorum, and a request would only time out.
        report = self._session.get(self._own_address, AGENT_PORT, "/v1/report")
        serving = msgspec.json.decode(report, type=Report).serving
        replica = next((each for each in self._replicas if each.name in serving), None)
        if replica is None:
            raise ProbeError("no API server has a quorum")
        body = msgspec.json.encode(FinalSync(self._progress.asked))
        try:
            answer = self._session.request("POST", replica.address, AGENT_PORT, "/v1/rest", body)
        except ProbeError:
            self._failures += 1
            self._replicas.sort(key=lambda each: each == replica)
            if self._failures == FAILURES_MAX:
                raise
            return False
        self._progress, self._failures = msgspec.json.decode(answer, type=FinalSync), 0
        return not self._progress.pending
