"""Describes the active faults of a replica or a node. Pure."""

from collections.abc import Iterable

from podling.cluster.state import faults
from podling.cluster.state.cluster_file import member_of
from podling.cluster.state.faults import Fault

KILLED, PAUSED, CUT_OFF = "Killed", "Paused", "Cut off"
LABELS = {
    faults.KILL: KILLED,
    faults.PAUSE: PAUSED,
    faults.CUT: "Link cut",
    faults.DELAY: "Slow link",
    faults.SLOW_DISK: "Slow disk",
    faults.FULL_DISK: "Full disk",
}


def of(name: str, in_force: Iterable[Fault]) -> list[str]:
    """Return a label for each kind of fault that a member has."""
    own = (each for each in in_force if name in (member_of(each.target), each.peer))
    return sorted({_label(each) for each in own if each.kind in LABELS})


def sentence(fault: Fault) -> str:
    """Return the sentence that reports the start of a fault."""
    if fault.kind in (faults.KILL, faults.PAUSE) or _label(fault) == CUT_OFF:
        return f"{fault.target} was {_label(fault).lower()}."
    return f"A fault began: {fault}."


def ending(target: str) -> str:
    """Return the sentence that reports the end of a target's last fault."""
    others = {faults.ENDPOINTS: "Endpoints no longer lag.", faults.DRILL: "The drill has ended."}
    return others.get(target, f"{target} was healed.")


def _label(fault: Fault) -> str:
    is_alone = fault.kind == faults.CUT and fault.peer == faults.EVERYBODY and not fault.one_way
    return CUT_OFF if is_alone else LABELS.get(fault.kind, fault.kind)
