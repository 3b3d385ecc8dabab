"""Gives a project's claims the standing order of `--recover-after`, and names those without one.
Pure.
"""

from collections.abc import Iterable, Iterator

from podling.deploy.live import CLAIM, Live, key
from podling.deploy.model import Service
from podling.kube.objects import database_roles, meta, standing_orders
from podling.kube.objects.meta import Object
from podling.kube.objects.project_labels import DECLARED
from podling.kube.objects.standing_orders import WANTED

_DECLARED_AS = WANTED.partition("/")[2]


def give(services: Iterable[Service], order: str) -> None:
    """Give an order to each claim that has none of its own."""
    for service in services if order else ():
        service.claims = [
            claim._replace(settings=tuple(({WANTED: order} | dict(claim.settings)).items()))
            for claim in service.claims
        ]


def kept(objects: Iterable[Object], current: Iterable[Object]) -> Iterator[Object]:
    """Yield an earlier release's objects with today's orders, which a rollback must not change."""
    orders = {key(each): meta.annotations(each).get(WANTED) for each in current}
    for obj in objects:
        notes, order = dict(meta.annotations(obj)), orders.get(key(obj))
        if key(obj)[0] != CLAIM or notes.get(WANTED) == order:
            yield obj
            continue
        declared = [each for each in notes.get(DECLARED, "").split() if each != _DECLARED_AS]
        notes |= {WANTED: order or "", DECLARED: " ".join(declared + [_DECLARED_AS] * bool(order))}
        annotations = {name: value for name, value in notes.items() if value}
        yield obj | {"metadata": obj["metadata"] | {"annotations": annotations}}


def notes(live: Live, objects: Iterable[Object]) -> list[str]:
    """Return a note about the release's volumes that would wait for a person, if there are any."""
    waiting = []
    for claim in (each for each in objects if key(each)[0] == CLAIM):
        stored = live.own(CLAIM).get(meta.name(claim), {})
        is_by_hand = _DECLARED_AS not in meta.annotations(stored).get(DECLARED, "").split()
        given = claim if WANTED in meta.annotations(claim) or not is_by_hand else stored
        has_none = meta.annotations(stored).get(database_roles.STATUS, "").startswith("none")
        has_standby = database_roles.is_wanted(claim) and not has_none
        is_declined = meta.annotations(given).get(WANTED) == "off"
        if not (standing_orders.wanted(given) or has_standby or is_declined):
            waiting.append(meta.name(claim))
    if not waiting:
        return []
    return [
        f"if a machine is lost, these volumes wait for you: {', '.join(waiting)}. To start them "
        "from their copies instead, which can lose the last seconds, add: --recover-after 1m"
    ]
