"""Turns the volumes, and what `podling status` says of their copies, into rows. Pure.

The page and `podling project status` show them.
"""

from collections.abc import Sequence
from typing import Final

from podling.diagnosis import standbys, volume_safety
from podling.diagnosis.local_volumes import Volume, machine_of
from podling.diagnosis.volume_safety import Concern, Situation
from podling.kube.objects.meta import Object
from podling.kube.objects.volume_state import State

VOLUMES_MAX: Final = 200
_URGENCY: Final = ("bad", "warning", "good", "idle")


def judged(situation: Situation) -> Object:
    """Return the picture of a cluster that copies its volumes: see `Picture` in `volumes.js`."""
    concerns = volume_safety.concerns(situation)
    by_subject: dict[str, list[Concern]] = {}
    for concern in concerns:
        by_subject.setdefault(concern.subject, []).append(concern)
    rows = [_judged(each, situation, by_subject.pop(each.claim, [])) for each in situation.volumes]
    rows.sort(key=lambda row: _URGENCY.index(row["tone"]))
    others = [each.text for own in by_subject.values() for each in own]
    verdict = volume_safety.verdict(situation, concerns)
    return of_rows(rows, verdict, others)


def unjudged(volumes: Sequence[Volume], why: str, copy: str) -> Object:
    """Return the picture of volumes whose copies are all described by the words `copy`."""
    return of_rows([_row(each, each.owner, "idle", copy) for each in volumes], why)


def not_checked(volumes: Sequence[Volume], why: str) -> Object:
    picture = unjudged(volumes, f"not checked: the copies of volumes: {why}", "not checked")
    return picture | {"isChecked": False}


def of_rows(rows: list[Object], verdict: str, notes: Sequence[str] = ()) -> Object:
    """The most urgent row comes first."""
    tone = rows[0]["tone"] if rows else "idle"
    shown = {"volumes": rows[:VOLUMES_MAX], "total": len(rows)}
    return {"tone": tone, "verdict": verdict, "notes": notes, "isChecked": True, **shown}


def _judged(volume: Volume, situation: Situation, concerns: Sequence[Concern]) -> Object:
    age = volume.copy_age(situation.now) if volume.holder in situation.members else None
    if age is None:
        tone, copy = "warning" if volume.owner and volume.claim else "idle", "none"
    else:
        how = "complete" if volume.state is State.COMPLETE else f"{volume_safety.seconds(age)} old"
        tone, copy = "good", f"on {machine_of(volume.holder)}, {how}"
    if volume.roles and (described := standbys.describe(volume.roles)):
        copy = described if age is None else f"{copy}; {described}"
        tone = "good" if standbys.is_guarded(volume, situation.answering) else tone
    if concerns:
        tone = "bad" if any(each.is_problem for each in concerns) else "warning"
    return _row(volume, machine_of(volume.owner), tone, copy, [each.text for each in concerns])


def _row(volume: Volume, place: str, tone: str, copy: str, notes: Sequence[str] = ()) -> Object:
    return {
        "name": volume.name,
        "claim": volume.claim,
        "place": place or "shared",
        "tone": tone,
        "copy": copy,
        "notes": notes,
        "lastBackup": volume.last_backup,
        "lastProjectBackup": volume.last_project_backup,
    }
