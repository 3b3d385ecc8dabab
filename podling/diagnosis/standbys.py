"""Puts the roles of a PostgreSQL volume into words, for `podling status` and the page. Pure."""

from collections.abc import Iterable, Iterator, Set
from typing import Final, NamedTuple

from podling.diagnosis.local_volumes import Volume, machine_of
from podling.kube.objects import timestamps
from podling.kube.objects.database_roles import MACHINES_MIN, Cause, Phase, Roles, Stage

SLACK: Final = 60.0
"""The seconds for which a database may lack a current standby before that is a problem."""
RECENT: Final = 86400.0
"""The seconds for which a failover or recovery is reported."""


class Remark(NamedTuple):
    cause: str
    predicate: str
    """The rest of a sentence that begins with the database's name."""
    is_problem: bool = False
    time: float = 0.0
    """The Unix time of an event, or 0 if this is about the present."""


def is_guarded(volume: Volume, answering: Set[str]) -> bool:
    """Return whether a standby that has every commit is on one of these nodes."""
    return bool(volume.current_standby) and volume.current_standby in answering


def describe(roles: Roles) -> str:
    """Return where a database's standbys are and how far they have come, or "" if it has none."""
    words = {
        Stage.BUILDING: "being built",
        Stage.FOLLOWING: f"not current, lag {roles.lag:,} bytes",
        Stage.CURRENT: f"current, lag {roles.lag:,} bytes",
    }
    found = []
    for each in roles.standbys:
        is_measured = each is roles.standby or each.stage is Stage.BUILDING
        how = words[each.stage] if is_measured else "catching up"
        found.append(f"standby on {machine_of(each.node)} ({how})")
    return ", ".join(found)


def lines(volumes: Iterable[Volume]) -> Iterator[str]:
    """Yield a line with the roles of each database that has a standby."""
    for each in volumes:
        if each.claim and each.roles and (standbys := describe(each.roles)):
            yield f"the database {each}: primary on {machine_of(each.owner)}, {standbys}"


def lack(volume: Volume, members: Set[str], answering: Set[str], now: float) -> Remark | None:
    """Return why a database that should have a current standby has none, or what troubles it."""
    if (roles := volume.roles) is None or roles.phase is not Phase.SERVING:
        return None
    if is_guarded(volume, answering):
        trouble = f"has a current standby, but {roles.problem}"
        return Remark("standby-trouble", trouble) if roles.problem else None
    if roles.current:
        holder = machine_of(roles.current.node)
        return Remark("standby-down", f"has its standby on {holder}, which does not answer")
    if len(members) < MACHINES_MIN and not roles.standbys:
        return None
    if roles.obstacle:
        return Remark("standby-obstacle", f"keeps copies instead of a standby: {roles.obstacle}")
    times = [each.current_until for each in roles.standbys] + [it.time for it in roles.takeovers]
    since = max(times, default=0.0)
    if not (since or roles.problem):
        return Remark("first-standby", "has no current standby yet; the first one is under way")
    why = roles.problem or describe(roles) or f"see `podling logs` on {machine_of(volume.owner)}"
    is_overdue = not since or now - since > SLACK
    return Remark(
        "no-standby", f"has no current standby, so it cannot fail over: {why}", is_overdue
    )


def remarks(roles: Roles, now: float) -> Iterator[Remark]:
    """Yield what a failover could lose, and each recent takeover that was not planned."""
    if roles.weaknesses and roles.standbys:
        named = ", ".join(roles.weaknesses)
        yield Remark("weak-commits", f"can lose writes in a failover, because of: {named}")
    ended = roles.takeovers[:-1] if roles.phase is Phase.PROMOTING else roles.takeovers
    for each in ended:
        if each.cause is not Cause.SWITCHOVER and now - each.time < RECENT:
            how = "failed over" if each.cause is Cause.FAILOVER else "was recovered"
            places = f"from {machine_of(each.former)} to {machine_of(each.node)}"
            when = timestamps.format_time(each.time)
            yield Remark(each.cause.value, f"{how} {places} at {when}", time=each.time)
