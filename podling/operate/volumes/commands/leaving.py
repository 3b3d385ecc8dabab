"""Moves the volumes off a machine that is being removed from the cluster, and reports where they
are afterwards.
"""

import contextlib
from collections.abc import Iterator, Sequence

from podling.cluster.errors import LauncherError
from podling.cluster.machines.roster import Machine
from podling.diagnosis import volume_safety
from podling.diagnosis.local_volumes import Volume, machine_of
from podling.kube import kinds
from podling.kube.objects.errors import ApiError, NotFound
from podling.kube.objects.volume_state import Request, State
from podling.operate.volumes.commands.records import Records, VolumeError

START_SECONDS = 60.0
"""The seconds to wait for a removed machine's volume to become available on the machine that has
its up-to-date copy.
"""


class Leaving:
    """Moves the volumes off a machine that is being removed, and reports on those that stay.

    Its methods raise LauncherError and ApiError.
    """

    def __init__(self, records: Records, machine: Machine) -> None:
        self._records = records
        self._machine = machine
        self._left: Sequence[Volume] = ()

    @contextlib.contextmanager
    def emptied(self, *, leaves_volumes: bool) -> Iterator[None]:
        """Move all volumes off the machine if it is running, and then run the `with` block, which
        removes the machine.
        """
        self._left = self._volumes()
        may_move = self._left and not (leaves_volumes or self._records.cluster.strict)
        if not (may_move and self._records.is_up(self._machine)):
            yield
            return
        with self._cordoned():
            try:
                while left := self._volumes():
                    self._evacuate(left[0])
            except VolumeError as error:
                name = self._machine.name
                raise VolumeError(
                    f"{name} was not removed, because a volume cannot leave it: {error}. To remove "
                    f"it with its volumes, run: podling machine remove {name} --leave-volumes"
                ) from None
            self._left = ()
            yield

    def aftermath(self) -> Iterator[str]:
        """Yield lines that say where each volume of the removed machine is now.

        This first waits for the volumes whose copies have all writes to become available on other
        machines.
        """
        node, now = self._machine.node_name, {each.name: each for each in self._left}
        complete = {name for name, each in now.items() if each.state is State.COMPLETE}
        guarded = {name for name, each in now.items() if each.current_standby}

        def have_started(found: dict[str, Volume]) -> bool:
            now.update((name, found[name]) for name in now.keys() & found.keys())
            return all(now[name].owner != node for name in complete | guarded)

        self._records.step = "starting the machine's volumes from their complete copies or standbys"
        with contextlib.suppress(LauncherError):  # The removal has succeeded all the same.
            if complete | guarded:
                self._records.wait(have_started, START_SECONDS)
        for volume in now.values():
            if volume.owner != node:
                loss = "no synchronous commit" if volume.name in guarded else "nothing"
                yield f"{volume} is now on {machine_of(volume.owner)}, and has lost {loss}"
        if not (staying := [each for each in now.values() if each.owner == node]):
            yield "no volumes stay on the removed machine's disk"
            return
        yield "these volumes stay on the removed machine's disk, so their pods cannot start:"
        yield from (f"  {each}: {volume_safety.after_removal(each)}" for each in staying)

    def _volumes(self) -> list[Volume]:
        return [each for each in self._records.volumes() if each.owner == self._machine.node_name]

    def _evacuate(self, volume: Volume) -> None:
        records = self._records
        records.say(f"moving {volume} off {self._machine.name}")
        records.ask(volume := records.recorded(volume), Request.EVACUATE)
        for each in records.outcome(volume):
            records.say(f"moved {each} to {each.owner}")

    @contextlib.contextmanager
    def _cordoned(self) -> Iterator[None]:
        """Cordon the node, so that it gets no new volumes.

        If the `with` block fails, the node is uncordoned, unless it was already cordoned before.
        """
        api, path = self._records.api, kinds.NODE.path(name=self._machine.node_name)

        def cordon(value: bool | None) -> None:
            patch = {"spec": {"unschedulable": value}}
            api.request("PATCH", path, patch, content_type="application/merge-patch+json")

        is_ours = False
        with contextlib.suppress(NotFound):
            is_ours = not api.request("GET", path)["spec"].get("unschedulable")
            if is_ours:
                cordon(True)
        try:
            yield
        except BaseException:
            try:
                if is_ours:
                    with contextlib.suppress(NotFound):
                        cordon(None)
            except LauncherError, ApiError:
                self._records.say(f"warning: {self._machine.node_name} is still cordoned")
            raise
