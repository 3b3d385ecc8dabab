"""Judges whether a standby follows its primary, and whether it may take its place."""

from dataclasses import dataclass
from typing import Final

from podling.kube.objects.database_roles import Roles
from podling.operate.databases.plan.observations import Build, Files, Report, Server

SILENT_SECONDS: Final = 15.0
"""How long a standby's machine may be silent before another one gets a standby."""
STALLED_SECONDS: Final = 60.0
"""The same for a standby that does not follow, though its machine answers."""
FIRST_START_SECONDS: Final = 600.0
"""The time in which a new standby must replay its base backup's log, and begin to follow."""


@dataclass(frozen=True, slots=True)
class Follower:
    """What the primary's agent knows about one standby."""

    report: Report | None = None
    is_following: bool = False
    trouble: float = 0.0
    """For how long it has neither followed nor been built, while the primary was serving."""
    silence: float = 0.0
    has_slot: bool = True
    difference: str = ""
    """How its programs differ from the primary's, or ""."""

    @property
    def is_hopeless(self) -> bool:
        return self.report is not None and bool(self.report.failure or not self.has_slot)

    @property
    def is_given_up(self) -> bool:
        is_leaving = self.report is not None and self.report.is_leaving
        is_late = self.silence > SILENT_SECONDS or self.trouble > STALLED_SECONDS
        return is_leaving or is_late or self.is_hopeless

    @property
    def is_unexplained(self) -> bool:
        """Whether it runs and could follow, but does not. Its log may then have diverged."""
        if self.report is None or self.report.server is None or self.report.is_leaving:
            return False
        return not (self.is_following or self.difference) and self.has_slot

    @property
    def why_abandoned(self) -> str:
        """Why a standby that has never been current is to be given up, or ""."""
        if self.report is None:
            return "its machine does not answer" if self.silence > SILENT_SECONDS else ""
        if self.report.is_leaving:
            return "its machine is being drained or stopped"
        if not self.has_slot:
            return "it has fallen further behind than the primary keeps its log"
        is_late = self.trouble > FIRST_START_SECONDS
        late = "it does not follow the primary; see the log of its pod" if is_late else ""
        return self.report.failure or self.difference or late


class Watch:
    """Keeps the times of one standby. `now` is in seconds of a monotonic clock."""

    def __init__(self, name: str, now: float) -> None:
        self._name = name
        self._heard = self._well = now
        self._difference = ""

    def judge(
        self, report: Report | None, primary: Server | None, now: float, *, is_serving: bool
    ) -> Follower:
        """`primary` is None if the server does not answer, as when it has too many clients."""
        its = report.server if report else None
        if primary and its:
            self._difference = difference(primary.build, its.build)
        is_streaming = self._name in primary.streams if primary else bool(its and its.is_receiving)
        is_following = report is not None and is_streaming and not self._difference
        if report is not None:
            self._heard = now
        if is_following or not is_serving or (report and not report.is_whole):
            self._well = now
        has_slot = primary is None or primary.slots.get(self._name, False)
        trouble, silence = now - self._well, now - self._heard
        return Follower(report, is_following, trouble, silence, has_slot, self._difference)


def difference(primary: Build, standby: Build) -> str:
    """Return why a server of one build cannot stand in for one of another, or ""."""
    if primary.version != standby.version:
        return f"it has PostgreSQL {standby.version}, and the primary has {primary.version}"
    if primary.architecture != standby.architecture:
        return f"its architecture is {standby.architecture}, not {primary.architecture}"
    if primary.collations != standby.collations:
        return "its libraries have other versions of the collations"
    lacking = primary.extensions - standby.extensions
    return f"it lacks the extension {min(lacking)}" if lacking else ""


def why_unfit(roles: Roles, server: Server) -> str:
    """Return why a standby is not the one that the record describes, or ""."""
    if not server.is_standby or server.system != roles.system:
        return "it has another database"
    if roles.timeline and server.timeline != roles.timeline:
        return f"it is on timeline {server.timeline}, not {roles.timeline}"
    return "it lacks log that it once had" if server.position < roles.position else ""


def is_estranged(
    roles: Roles, files: Files | None, primary: Server | None, follower: Follower
) -> bool:
    """Return whether the primary's directory was emptied, replaced or rolled back."""
    if roles.standby is None:
        return False
    if files and files.control.system != roles.system:
        return True
    if primary is None or primary.is_standby:
        return False
    its = follower.report.server if follower.report else None
    seen = its.replayed if its and its.is_standby and its.system == roles.system else 0
    return primary.timeline < roles.timeline or primary.position < max(roles.position, seen)
