"""Answers `POST /v1/rest`, with which a stopping machine asks to have the last writes of its
volumes copied to other machines.

A worker machine may not update PersistentVolumes, so it asks the agent of a control-plane machine
to do that.
"""

from collections.abc import Sequence, Set

import msgspec

from podling.cluster.identity.credentials import MACHINE_UID
from podling.cluster.machines.machine_messages import FinalSync
from podling.cluster.machines.roster import MachineError
from podling.diagnosis import local_volumes
from podling.diagnosis.local_volumes import Volume
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.objects import meta, volume_state
from podling.kube.objects.errors import Conflict, NotFound
from podling.kube.objects.volume_state import Request, State
from podling.operate.agent.reporter import Reporter


async def answer(reporter: Reporter, groups: Set[str], body: bytes) -> FinalSync:
    """Ask the controller to copy the last writes of the calling machine's volumes, and report the
    progress.

    `groups` are the groups in the caller's certificate, which identify its machine.
    """
    if reporter.client is None:
        raise MachineError("this machine has no control-plane replica: ask one that has")
    for machine in reporter.monitor.roster.machines:
        if MACHINE_UID + machine.uid in groups:
            asked = msgspec.json.decode(body, type=FinalSync).asked
            return await advance(reporter.client, machine.node_name, asked)
    raise PermissionError("this machine is not in the cluster's roster")


async def advance(client: Client, node: str, asked: Sequence[str]) -> FinalSync:
    """Ask the controller to copy the last writes of a node's volumes, and report which are pending
    or have failed.

    `asked` names the volumes for which that was already requested, so that a failed request is not
    repeated.
    """
    stored = {meta.name(each): each for each in (await client.list(kinds.PERSISTENT_VOLUME)).items}
    own = [each for each in local_volumes.among(stored.values()) if each.owner == node]
    requested, pending, failed = list(asked), list[str](), dict[str, str]()
    for group in local_volumes.groups(own):
        wanted = [each for each in group if each.record and each.record.is_copied]
        failed |= {str(each): why for each in wanted if (why := _why_impossible(each))}
        lacking = [e for e in wanted if str(e) not in failed and e.state is not State.COMPLETE]
        if not lacking:
            continue
        if any(each.request or each.target for each in group):  # A move is left to end first.
            pending += map(str, lacking)
        elif former := next((each for each in group if each.name in asked), None):
            why = former.record.failure if former.record else ""
            failed |= dict.fromkeys(map(str, lacking), why or "the request was withdrawn")
        else:
            pending += map(str, lacking)
            volume = volume_state.requested(stored[lacking[0].name], Request.FINAL_SYNC)
            try:
                await client.update(kinds.PERSISTENT_VOLUME, volume)
            except Conflict, NotFound:  # The caller asks again.
                continue
            requested.append(lacking[0].name)
    return FinalSync(tuple(requested), tuple(pending), failed)


def _why_impossible(volume: Volume) -> str:
    if volume.state is State.UNFIT:
        return "its directory does not have its data"
    return "" if volume.holder or volume.target else "it has no copy"
