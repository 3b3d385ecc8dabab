"""Lets commands read the state of volumes from their annotations, ask the controller for a move or
recovery, and wait for the result.
"""

import contextlib
import math
from collections.abc import Callable, Sequence
from http import HTTPStatus

import msgspec

from podling.aiokit.text.similar_names import nearest
from podling.aiokit.text.terminal_text import one_line
from podling.cluster.clients.admin_client import AdminClient, Unreachable
from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.errors import LauncherError
from podling.cluster.layout import Layout
from podling.cluster.machines import roster
from podling.cluster.machines.machine_messages import Hello
from podling.cluster.machines.roster import Machine
from podling.cluster.network.addresses import AGENT_PORT
from podling.cluster.state import cluster_file
from podling.cluster.waiting import Deadline, WaitTimeout, no_message
from podling.diagnosis import local_volumes
from podling.diagnosis.local_volumes import Volume
from podling.kube import kinds
from podling.kube.objects import meta, volume_state
from podling.kube.objects.errors import ApiError, Conflict, NotFound
from podling.kube.objects.volume_state import Request, State
from podling.operate.machines.administration import REQUEST_SECONDS, check_administers
from podling.operate.volumes.commands import reports

POLL_SECONDS = 0.2
ASK_SECONDS = 5.0
RECORD_SECONDS = 20.0
"""The seconds that a command waits for the controller to annotate a new PersistentVolume with its
`VolumeRecord`.
"""
OUTAGE_SECONDS = 60.0
"""How long a waiting command keeps retrying while the API is unavailable."""


class VolumeError(LauncherError):
    """A command about volumes was refused, or has failed."""


class Records:
    """The API client with which commands look up volumes, ask the controller to move or recover
    them, and wait for the result.

    The constructor and all methods raise LauncherError and ApiError.
    """

    def __init__(self, layout: Layout, say: Callable[[str], None]) -> None:
        self.layout = layout
        self.say = say
        self.cluster = cluster_file.load(layout.cluster_file)
        check_administers(layout, self.cluster)
        self.api = AdminClient.of(layout)
        self._requests: dict[str, tuple[Request, str]] = {}
        self.step = "reading the volumes"
        """A description of what the command is waiting for, which is shown in its progress line."""

    def volumes(self) -> list[Volume]:
        stored, claims = (
            self.api.request("GET", kind.path(), timeout=REQUEST_SECONDS)["items"]
            for kind in (kinds.PERSISTENT_VOLUME, kinds.PERSISTENT_VOLUME_CLAIM)
        )
        return local_volumes.among(stored, claims)

    def members(self) -> dict[str, Machine]:
        """Return the cluster's machines that have a node, by the node's name."""
        if self.cluster.machine is None:
            return {}
        # This machine's own copy of the roster may not know of a removal yet.
        stored = roster.Roster.of(self.api.request("GET", roster.PATH))
        return {each.node_name: each for each in stored.machines if each.has_node}

    def reported(self, volumes: Sequence[Volume], now: float) -> list[Volume]:
        """Return the volumes with the moments and sizes that their machines report."""
        nodes = {node for each in volumes if each.record for node in (each.owner, each.holder)}
        machines = [machine for node, machine in self.members().items() if node in nodes]
        return reports.applied(volumes, reports.ask(ApiProbe(self.api.tls), machines), now)

    def is_up(self, machine: Machine) -> bool:
        """Return whether the machine's agent answers, and still belongs to this cluster.

        The agent of a restored cluster has the same CA, so its cluster ID is compared.
        """
        try:
            answer = ApiProbe(self.api.tls).get(
                machine.address, AGENT_PORT, "/v1/hello", ASK_SECONDS
            )
            hello = msgspec.json.decode(answer, type=Hello)
        except ProbeError, msgspec.DecodeError:
            return False
        return hello.cluster_id == self.cluster.cluster_id

    def why_none(self) -> str:
        """Return why this cluster neither copies nor moves volumes, or "" if it does."""
        if self.cluster.strict:
            return "a strict cluster keeps each volume on its node, as Kubernetes does"
        if len(self.members()) < 2:
            return "volumes are copied and moved only between machines, and just one runs pods"
        return ""

    def find(self, name: str) -> Volume:
        """Return the local volume with this claim (NAMESPACE/NAME) or PersistentVolume name, once
        the controller has begun to track it.
        """
        known = self.volumes()
        volume = next((each for each in known if name in (each.claim, each.name)), None)
        if volume is None:
            raise VolumeError(self._why_unknown(name, known))
        if not volume.owner:
            raise VolumeError(f"{volume} is a shared volume, which belongs to no machine")
        return self.recorded(volume)

    def _why_unknown(self, name: str, known: Sequence[Volume]) -> str:
        namespace, _, claim = name.rpartition("/")
        if not namespace:
            like = (each.claim for each in known if each.claim.endswith(f"/{name}"))
            return f"name the claim with its namespace, such as {next(like, f'default/{claim}')}"
        for each in self.api.request("GET", kinds.PERSISTENT_VOLUME_CLAIM.path())["items"]:
            if meta.key(each) == name:
                if volume_state.is_ephemeral(each):
                    return f"{name} is an ephemeral volume, which ends with its pod"
                if each["spec"].get("volumeName"):
                    return f"{name} is not bound to one of Podling's own volumes"
                return f"{name} has no volume yet, because no pod has used it"
        meant = nearest(name, map(str, known))
        hint = f"did you mean {meant}?" if meant else "see: podling volume list"
        return f"there is no claim {name}; {hint}"

    def recorded(self, volume: Volume) -> Volume:
        """Wait until the controller has annotated a new volume with its `VolumeRecord`, and return
        the updated volume.
        """
        if volume.record:
            return volume
        if why := self.why_none():
            raise VolumeError(why)
        self.step = f"waiting for the controller to register {volume}"
        try:
            return self.wait(
                lambda now: found if (found := now.get(volume.name)) and found.record else None,
                RECORD_SECONDS,
            )
        except WaitTimeout:
            raise VolumeError(
                f"the controller has not registered the volume {volume}; see: podling status"
            ) from None

    def ask(self, volume: Volume, request: Request, destination: str = "") -> None:
        """Ask the controller to move or recover a volume, by updating its annotation. Do nothing if
        the volume has meanwhile changed its node.
        """
        path = kinds.PERSISTENT_VOLUME.path(name=volume.name)
        self._requests[volume.name] = request, destination
        while True:
            with contextlib.suppress(Conflict):
                try:
                    stored = self.api.request("GET", path)
                    if volume_state.owner(stored) == volume.owner:
                        asked = volume_state.requested(stored, request, destination)
                        self.api.request("PUT", path, asked)
                except NotFound:
                    raise VolumeError(f"{volume} was deleted") from None
                except ValueError as error:
                    raise VolumeError(str(error)) from None
                return

    def outcome(self, asked: Volume) -> list[Volume]:
        """Wait until the requested move or recovery of a volume has ended, and return all volumes
        that have moved.

        There is no time limit, because a volume can be arbitrarily large.
        """
        groups = local_volumes.groups(self.volumes())
        names = next(([e.name for e in g] for g in groups if asked.name in (e.name for e in g)), [])

        def ended(now: dict[str, Volume]) -> list[Volume] | None:
            if asked.name not in now:
                raise VolumeError(f"{asked} was deleted")
            group = [now[name] for name in names if name in now]
            self.step = _step(now[asked.name])
            is_arriving = any(each.state is State.ARRIVING for each in group)
            return None if now[asked.name].request or is_arriving else group

        group = self.wait(ended)
        volume = next(each for each in group if each.name == asked.name)
        if volume.owner == asked.owner:
            # A volume gets a new record after `podling volume restore`, which lacks the request.
            if volume.name in self._requests and _identity(volume) != _identity(asked):
                self.ask(volume := self.recorded(volume), *self._requests[volume.name])
                return self.outcome(volume)
            why = volume.record.failure if volume.record else ""
            why = one_line(why) or "the request was withdrawn"
            raise VolumeError(f"{volume} stays on {volume.owner}: {why}")
        return [each for each in group if each.owner != asked.owner]

    def wait[Found](
        self, condition: Callable[[dict[str, Volume]], Found | None], seconds: float = math.inf
    ) -> Found:
        """Poll until `condition`, given all volumes by name, returns something, and return that.

        Raises WaitTimeout after `seconds`.
        """

        def poll() -> Found | None:
            return condition({each.name: each for each in self._patiently()})

        def what() -> str:
            return f"the volumes: {self.step}"

        return Deadline(seconds, self.say).wait_for(poll, what, POLL_SECONDS)

    def _patiently(self) -> list[Volume]:
        patience = Deadline(OUTAGE_SECONDS)

        def attempt() -> list[list[Volume]] | None:
            try:
                return [self.volumes()]
            except (Unreachable, ApiError) as error:
                is_final = isinstance(error, ApiError) and error.code < HTTPStatus.TOO_MANY_REQUESTS
                if is_final or not patience.remaining:
                    raise VolumeError(
                        f"{error}. The request stays in force; see: podling volume list"
                    ) from None
                return None

        return Deadline(math.inf).wait_for(attempt, no_message, POLL_SECONDS)[0]


def _identity(volume: Volume) -> str:
    return volume.record.identity if volume.record else ""


def _step(volume: Volume) -> str:
    target = volume.target or (volume.record.destination if volume.record else "")
    to = f" to {target}" if target else ""
    is_promoted = volume.request is Request.RECOVER and volume.recovers_from_standby
    if is_promoted or (target and target == volume.current_standby):
        return f"promoting the standby of {volume} on {volume.standby}"
    if volume.state in (State.COMPLETE, State.ARRIVING) or volume.request is Request.RECOVER:
        problem = one_line(volume.record.problem) if volume.record else ""
        is_stuck = problem and volume.state is State.ARRIVING
        return f"starting {volume} from its copy" + (f", but {problem}" if is_stuck else "")
    if volume.state is State.CLOSED:
        return f"stopping the pods of {volume}, and sending the last changes{to}"
    return f"copying {volume}{to}"
