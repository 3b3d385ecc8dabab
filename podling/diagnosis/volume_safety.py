"""Reports whether a cluster's local volumes would survive the loss of a machine, and
if not, why.
"""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field
from typing import NamedTuple

from podling.aiokit.timing import durations
from podling.diagnosis import recoveries, standbys, wording
from podling.diagnosis.local_volumes import Volume, machine_of
from podling.diagnosis.problems import Problem, Trouble
from podling.kube.objects import meta, volume_state
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import DEFAULT_INTERVAL, State, VolumeRecord

SLACK = 150.0
"""The seconds by which a volume's copy may be overdue before `podling status` reports it as late.

A busy volume's copy takes up to 80 seconds, and the controller needs 30 to notice an interruption.
"""
FAILING_SLACK = 60.0
"""The same for a volume whose last attempt to copy has failed."""


@dataclass(frozen=True, slots=True)
class Situation:
    """The facts about a cluster's volumes and machines from which `podling status` judges whether
    the data is safe.
    """

    volumes: Sequence[Volume]
    members: Set[str]
    """The nodes of the cluster's machines."""
    now: float
    claims: Mapping[str, Object] = field(default_factory=dict)
    """The PersistentVolumeClaims, by NAMESPACE/NAME."""
    silent: Set[str] = frozenset()
    """The nodes whose machines are down: no other machine can reach them."""
    unreached: Set[str] = frozenset()
    """The nodes whose machine agents did not answer this command. Unlike `silent`, this includes
    machines that have only just stopped.
    """
    cordoned: Set[str] = frozenset()
    aside: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """For each node, the directories of obsolete volume data that were kept for the user instead of
    being deleted.
    """
    replicas: Set[str] = frozenset()
    """The nodes' names of the machines with a replica, if they are known."""

    @property
    def answering(self) -> Set[str]:
        return self.members - self.silent - self.unreached


class Concern(NamedTuple):
    """Something that `podling status` reports about a volume or its copy."""

    cause: str
    """The name of the rule, such as `late-copy`. Programs may rely on it."""
    subject: str
    """What the report is about: a volume's claim, or the path of obsolete data that was kept for
    the user.
    """
    text: str
    """The message for the user, which says what is wrong and what to do."""
    is_problem: bool = False
    """Whether the volume cannot be mounted, or lacks the copy that it should have."""
    is_exposed: bool = True
    """Whether losing the volume's machine would lose its data, because it has no recent copy."""
    time: float = 0.0
    """The Unix time of an event, such as a failover, which is alerted once. It is 0 for a state."""
    detail: str = ""
    """A sentence that the event's alert includes. It has no name that a user has chosen."""

    @property
    def trouble(self) -> Trouble:
        return Trouble(self.cause, "PersistentVolumeClaim", *meta.split_key(self.subject))

    @property
    def sentence(self) -> str:
        """The message for the user. It has the type `Problem` if it should fail a check or raise an
        alert.
        """
        is_urgent = self.is_problem or self.cause == "no-copy"
        return Problem.of(self.trouble, self.text) if is_urgent else self.text


def concerns(situation: Situation) -> list[Concern]:
    """Return the problems and notes that `podling status` prints about local volumes, with the
    problems first.
    """
    found = [
        concern
        for volume in situation.volumes
        if volume.owner and volume.claim
        for concern in (
            *_of_volume(situation, volume),
            *_of_database(situation, volume),
            *_of_order(situation, volume),
        )
    ]
    for node, paths in sorted(situation.aside.items()):
        for path in paths:
            name = path.rpartition("/")[2]
            of = (f"the volume {v}" for v in situation.volumes if name.startswith(f"{v.name}-"))
            text = (
                f"files of {next(of, 'a volume')} were set aside in {path} on "
                f"{machine_of(node)}; take what you need from that directory, and then delete it"
            )
            found.append(Concern("set-aside", path, text, is_exposed=False))
    found.sort(key=lambda each: not each.is_problem)
    return [each._replace(text=wording.printable(each.text)) for each in found]


def verdict(situation: Situation, found: Iterable[Concern]) -> str:
    """Return the line that says whether all local volumes would survive the loss of a machine.

    It is "" if there are no local volumes.
    """
    local = [each for each in situation.volumes if each.owner and each.claim]
    if not local:
        return ""
    exposed = {each.subject for each in found if each.is_exposed}
    copied = [each for each in local if not standbys.is_guarded(each, situation.answering)]
    exposed |= {each.claim for each in copied if not each.holder}
    if count := sum(each.claim in exposed for each in local):
        return (
            f"not all data would survive the loss of a machine: {count} of {len(local)} local "
            "volume(s) are unavailable or have no recent copy; see: podling volume list"
        )
    oldest = max(each.copy_age(situation.now) or 0 for each in copied) if copied else 0
    losses = [f"the last {seconds(oldest)} of writes"] if oldest else []
    if any(each.roles and each.roles.weaknesses for each in local if each not in copied):
        losses.append("what a database does not commit synchronously")
    but = f", except for {' and '.join(losses)}" if losses else ""
    spare = "a copy" if copied == local else "a copy or a current standby"
    return f"the data survives the loss of any machine{but}: every local volume has {spare}"


def seconds(age: float) -> str:
    """Format an age for the user, rounded up to whole seconds."""
    return durations.show(math.ceil(age))


def after_removal(volume: Volume) -> str:
    """Return advice on how to recover a volume after its machine has been removed from
    the cluster.
    """
    rejoin = f"join again as {machine_of(volume.owner)} after `podling down --purge --keep-volumes`"
    if volume.current_standby:
        return f"Its {volume.spare} has every commit. If it has not taken over: {_recover(volume)}"
    if volume.spare:
        return (
            f"To lose nothing, have that machine {rejoin}. Otherwise, start from the "
            f"{volume.spare}: {_recover(volume)}"
        )
    return (
        f"It has no copy, so have that machine {rejoin}. Only if its disk is lost, delete the "
        "claim and its pods and create them again, which gives an empty volume that `podling "
        "volume restore` can fill"
    )


def without_data(volume: Volume) -> str:
    """Return advice on how to repair a volume whose directory is missing, emptied or outdated."""
    if volume.spare:
        return f"Start from its {volume.spare}: {_recover(volume)}"
    accept = wording.kubectl("", "annotate", "pv", volume.name, f"{volume_state.ANNOTATION}-")
    return (
        f"It has no copy. On {machine_of(volume.owner)}, run `podling volume restore {volume} "
        f"--from BACKUP`. Or put other files, or none, into data/volumes/{volume.folder} in that "
        f"machine's cluster directory, and declare them to be the volume: {accept}"
    )


def _recover(volume: Volume) -> str:
    return f"podling volume recover {volume}"


def _of_database(situation: Situation, volume: Volume) -> Iterator[Concern]:
    if volume.roles is None:
        return
    lack = standbys.lack(volume, situation.members, situation.answering, situation.now)
    for each in filter(None, [lack, *standbys.remarks(volume.roles, situation.now)]):
        text = f"the database {volume} {each.predicate}"
        is_exposed = each is lack and _has_only_a_standby(volume)
        is_exposed &= not standbys.is_guarded(volume, situation.answering)
        yield Concern(each.cause, volume.claim, text, each.is_problem, is_exposed, each.time)


def _of_order(situation: Situation, volume: Volume) -> Iterator[Concern]:
    claim, others = situation.claims.get(volume.claim, {}), situation.volumes
    for each in recoveries.remarks(volume, claim, others, situation.replicas, situation.now):
        text = f"the volume {volume} {each.predicate}"
        yield Concern(each.cause, volume.claim, text, False, False, each.time, each.detail)


def _has_only_a_standby(volume: Volume) -> bool:
    return bool(volume.roles and (volume.roles.replaces_copies or volume.roles.current))


def _of_volume(situation: Situation, volume: Volume) -> Iterator[Concern]:
    record, machine = volume.record, machine_of(volume.owner)
    if unusable := _unusable(situation, volume):
        text = f"the volume {volume} cannot be mounted, because {unusable[1]}"
        yield Concern(unusable[0], volume.claim, text, is_problem=True)
    elif volume.owner not in situation.members and volume.state in (None, State.NEW):
        text = f"the volume {volume} waits for the machine {machine}. {after_removal(volume)}"
        yield Concern("waits", volume.claim, text)
    elif record is not None:
        is_copied = not _has_only_a_standby(volume)
        if is_copied and (lack := _lack(situation, volume, record)):
            is_problem = lack[0] in ("late-copy", "no-copy") and len(situation.members) > 1
            yield Concern(lack[0], volume.claim, f"the volume {volume} {lack[1]}", is_problem)
        elif is_copied and record.problem:
            text = f"the volume {volume} has a recent copy, but {record.problem}"
            yield Concern("copy-trouble", volume.claim, text, is_exposed=False)
        if record.failure and volume.owner in situation.cordoned:
            text = (
                f"the volume {volume} is still on the cordoned {volume.owner}: {record.failure}. "
                f"Uncordon that node, or try again with: podling volume move {volume} NODE"
            )
            yield Concern("failed-move", volume.claim, text, is_exposed=False)


def _unusable(situation: Situation, volume: Volume) -> tuple[str, str] | None:
    record, machine = volume.record, machine_of(volume.owner)
    is_awaited = volume.state is State.NEW and volume.owner not in situation.members
    if record is None or record.state is State.ARRIVING or is_awaited:
        return None
    is_complete = record.state is State.COMPLETE
    if volume.owner not in situation.members:
        if is_complete and volume.holder in situation.members - situation.silent:
            return None  # It starts there within seconds.
        return "owner-gone", f"{machine} has left the cluster. {after_removal(volume)}"
    if record.state is State.UNFIT:
        why = record.problem or "its directory does not have its data"
        return "unfit", f"on {machine} {why}. {without_data(volume)}"
    if volume.owner not in situation.silent:
        return None
    why, remove = f"{machine} is down", f"`podling machine remove {machine}`"
    if volume.current_standby in situation.answering:
        return "owner-down", f"{why}, and its {volume.spare} has not taken over yet"
    if not volume.spare:
        return "owner-down", f"{why}, and it has no copy: run `podling up` there"
    why += recoveries.prospect(volume)
    then = f"and then `podling volume recover {volume}`, which loses the latest writes"
    if is_complete:
        then = "which starts the volume from its complete copy"
    return "owner-down", f"{why}: run `podling up` there, or if it is lost, {remove}, {then}"


def _setting_interval(volume: Volume, interval: str) -> str:
    namespace, _, name = volume.claim.partition("/")
    annotation = f"{volume_state.INTERVAL}={interval}"
    return wording.kubectl(namespace, "annotate", "--overwrite", "pvc", name, annotation)


def _lack(situation: Situation, volume: Volume, record: VolumeRecord) -> tuple[str, str] | None:
    """Return why a volume has no recent copy, as a cause such as `late-copy` and a phrase for the
    user. Return None if it has one.
    """
    if not record.is_copied:
        command = _setting_interval(volume, seconds(DEFAULT_INTERVAL))
        return "copies-off", f"gets no copies; unless its application replicates it, run: {command}"
    if record.state is State.ARRIVING:
        return "moving", f"is starting on {machine_of(record.target)}, and gets a new copy then"
    at_risk = f"would not survive the loss of {machine_of(volume.owner)}"
    if volume.holder not in situation.members:
        if record.problem:
            off = _setting_interval(volume, "off")
            return "no-copy", (
                f"has no copy: {record.problem}. Its data {at_risk}. If it needs no copy, run: "
                f"{off}"
            )
        return "first-copy", "has no copy yet; the first one is under way"
    holder = machine_of(volume.holder)
    if volume.holder in situation.unreached - situation.silent:
        return "holder-down", f"has its copy on {holder}, which does not answer"
    if volume.holder in situation.silent:
        return "holder-down", f"has its copy on {holder}, which is down: run `podling up` there"
    try:
        every = volume_state.interval(situation.claims.get(volume.claim, {})) or 0
    except ValueError:
        every = DEFAULT_INTERVAL
    age = volume.copy_age(situation.now) or 0
    # A copy that takes long is older when the next one arrives. A slow failure excuses nothing.
    is_failing = record.problem and record.moment < record.tried
    if age <= every + max(every, FAILING_SLACK if is_failing else SLACK + 2 * record.took):
        return None
    why = record.problem or f"see `podling logs` on {machine_of(volume.owner)} and {holder}"
    return "late-copy", (
        f"has a copy on {holder} that is {seconds(age)} old: {why}. What was written since then "
        f"{at_risk}"
    )
