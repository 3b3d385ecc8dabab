"""The first step of `podling down`, in which this machine's databases go to other machines.

A primary switches over to its standby. A standby is given up while there is still a quorum, so that
its primary neither waits for it nor needs a lease from it.
"""

from collections.abc import Callable

import msgspec

from podling.aiokit.text.terminal_text import one_line
from podling.aiokit.tls.tls_contexts import mutual_context
from podling.cluster.clients.api_client import ApiProbe, ProbeError, ProbeSession
from podling.cluster.errors import LauncherError
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import membership
from podling.cluster.machines.machine_messages import Report
from podling.cluster.network.addresses import AGENT_PORT
from podling.cluster.state import cluster_file
from podling.cluster.waiting import Deadline, WaitTimeout
from podling.launcher import final_sync, shutdown_time

SECONDS = 60.0
POLL_SECONDS = 0.1


def hand_over(layout: Layout, say: Callable[[str], None]) -> None:
    """Ask this machine's agent for that, and wait. The machine stops whatever the outcome."""
    if not final_sync.is_needed(layout):
        return
    deadline = Deadline(min(SECONDS, shutdown_time.left() * shutdown_time.STEP_SHARE), say)
    try:
        address = membership.entry(cluster_file.load(layout.cluster_file)).address
        tls = mutual_context(layout.certificate(ADMIN), layout.key(ADMIN), layout.certificate("ca"))
        with ApiProbe(tls).session(final_sync.ASK_SECONDS) as session:
            _follow(session, address, deadline)
    except WaitTimeout as error:
        say(f"warning: {one_line(str(error))}")
    except LauncherError, OSError, ProbeError, msgspec.DecodeError:
        pass  # A machine without a replica has no standbys, and nor has an older agent.


def _follow(session: ProbeSession, address: str, deadline: Deadline) -> None:
    pending = list[str]()

    def has_ended() -> bool:
        answer = session.request("DELETE", address, AGENT_PORT, "/v1/databases", b"")
        pending[:] = msgspec.json.decode(answer, type=list[str])
        if not pending:
            return True
        report = msgspec.json.decode(session.get(address, AGENT_PORT, "/v1/report"), type=Report)
        return not report.serving

    deadline.wait_for(has_ended, lambda: f"the handover of {', '.join(pending)}", POLL_SECONDS)
