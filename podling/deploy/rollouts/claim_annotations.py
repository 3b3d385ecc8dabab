"""Brings the annotations of an existing claim in line with a release. Pure."""

from collections.abc import Iterable, Iterator, Mapping

from podling.deploy.live import CLAIM, Live, key
from podling.deploy.rollouts.steps import Annotate
from podling.kube.objects import database_roles, meta
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import DECLARED


def update(stored: Object, wanted: Object) -> Iterator[Annotate]:
    """Yield the step that sets the wanted annotations, if any differ.

    It removes the settings that only an earlier release has declared, but none that were set by
    hand.
    """
    had = meta.annotations(stored)
    notes = dict.fromkeys(_declared(stored)) | dict(meta.annotations(wanted))
    if any(had.get(name) != value for name, value in notes.items()):
        yield Annotate(_with(wanted, notes))


def restore(live: Live, previous: Iterable[Object]) -> Iterator[Annotate]:
    """Yield the steps that give claims the declared settings of the previous release again."""
    for obj in previous:
        kind, name = key(obj)
        if kind == CLAIM and (stored := live.own(CLAIM).get(name)):
            settings = (*_declared(obj), database_roles.WANTED)
            notes = {k: v for k, v in meta.annotations(obj).items() if k in settings}
            yield from update(stored, _with(obj, notes))


def _with(claim: Object, notes: Mapping[str, str | None]) -> Object:
    return claim | {"metadata": claim["metadata"] | {"annotations": notes}}


def _declared(claim: Object) -> list[str]:
    listed = meta.annotations(claim).get(DECLARED, "").split()
    return [DECLARED, *(f"podling.io/{each}" for each in listed)]
