"""The trials in which somebody else deletes or changes what the operator has made."""

import contextlib
from collections.abc import Callable
from typing import Any

from podling.kube import kinds
from podling.kube.objects.comparison import dotted, named
from podling.tools.explore.comparing.problems import Problem, never_updates
from podling.tools.explore.errors import Inconclusive, Skipped, Stuck
from podling.tools.explore.observing.fields import Key, Path
from podling.tools.explore.observing.states import Difference, Place
from podling.tools.explore.planning import spec_changes
from podling.tools.explore.trying.subject import Subject

FIGHT_ROUNDS = 3
MARK = "explore.podling.io/other-writer"
_SIDECAR = """[JSONPatch{op: "add", path: "/spec/containers/-",
    value: Object.spec.containers{name: "injected", image: "nginx"}}]"""


def delete(child: Key, subject: Subject) -> Problem | None:
    def count() -> int:  # Its successor may have another name.
        return sum(k.kind == child.kind and v is not None for k, v in subject.objects.items())

    key = _create(subject, child)
    places = (Place(child, path) for path in subject.objects[key] or () if path[0] == "data")
    is_generated = not all(subject.baseline.is_steady(subject.sample.step, e) for e in places)
    before = count()
    subject.user.delete(key)
    if _is_restored(subject, str(child), lambda: count() < before):
        return None
    if is_generated and key.kind == "Secret":  # A new password would not match the stored data.
        subject.remark("Secrets with generated values are not made again", child)
        return None
    stuck = Stuck(f"{child} is not created again after its deletion")
    origins = {"never restores", never_updates(child)}
    return Problem(
        subject.run.step, [Difference(Place(child, ()), "missing")], stuck, origins=origins
    )


def edit(place: Place, subject: Subject) -> Problem | None:
    key = _create(subject, place.key)

    def value() -> Any:
        return (subject.objects[key] or {}).get(place.path)

    before = value()
    pointer, given = _locate(subject.user.get(key), place.path)
    other = spec_changes.other_value({"format": "byte"} if key.kind == "Secret" else {}, given)
    subject.user.patch(key, [{"op": "replace", "path": pointer, "value": other}])
    what = f"{dotted(place.path)} of {place.key}"
    # If it is gone, the operator has replaced it with one of another name.
    if _is_restored(subject, what, lambda: subject.objects[key] and value() != before):
        return None
    differences = [Difference(place, "different", before, value())]
    origins = {"never repairs", never_updates(place.key)}
    return Problem(subject.run.step, differences, Stuck(f"{what} is not restored"), origins=origins)


def labels(subject: Subject) -> Problem | None:
    """Keep adding a label and an annotation to the children, as a policy engine would."""
    user = subject.user
    lacking = list(subject.create())
    maps = ("labels", "annotations")
    for _ in range(FIGHT_ROUNDS):
        user.commands = list(subject.sample.commands)
        for key in lacking:
            with contextlib.suppress(Skipped):  # It has gone, or a webhook protects it.
                user.patch(key, {"metadata": {each: {MARK: "yes"} for each in maps}})
        subject.settle()
        removed = [
            Difference(Place(key, ("metadata", each, MARK)), "different", "yes")
            for key in lacking
            for each in maps
            if subject.objects[key] is not None
            and MARK not in user.get(key)["metadata"].get(each, ())
        ]
        if not (lacking := sorted({each.place.key for each in removed})):
            # Many operators copy the object's own labels, even into selectors.
            user.patch(subject.sample.key, {"metadata": {each: {MARK: "own"} for each in maps}})
            subject.settle()
            return None
    stuck = Stuck("the operator removes another writer's label or annotation each time it is added")
    return Problem(subject.run.step, removed, stuck)


def sidecar(subject: Subject) -> None:
    """Inject a sidecar into new pods. An operator that reverts it loops or gets API errors."""

    def is_missing() -> bool:
        pods = subject.run.cluster.api.request("GET", kinds.POD.path())["items"]
        return not any(each["spec"]["containers"][-1]["name"] == "injected" for each in pods)

    subject.prepare()
    subject.user.mutate_new_pods(" ".join(_SIDECAR.split()))
    subject.user.create(subject.sample.obj)
    subject.settle(is_missing)
    if is_missing():
        raise Inconclusive("no pod has got the sidecar")


def _create(subject: Subject, child: Key) -> Key:
    """Create the object, and return the name that this child has in this run."""
    for key in subject.create():
        if subject.masked_key(key) == child:
            return key
    raise Skipped("the operator did not make the child in this run", is_chance=True)


def _is_restored(subject: Subject, what: str, is_wrong: Callable[[], object]) -> bool:
    run = subject.run
    subject.settle()
    if not is_wrong():
        return True
    # Force a reconcile by both an annotation and a restart, since some operators ignore either.
    subject.user.patch(subject.sample.key, {"metadata": {"annotations": {MARK: "look"}}})
    subject.user.commands.append("# Restart the operator.")
    run.wait(lambda: run.is_resting(run.scenario.settle / 3))
    run.has_fault = True
    run.crash()
    run.restart()
    subject.user.patience = run.patience.least  # A new process is not backing off.
    subject.settle(is_wrong)
    if not is_wrong():
        subject.remark("These are restored only at the next reconcile", what)
    return not is_wrong()


def _locate(value: Any, path: Path) -> tuple[str, Any]:
    """Return the JSON pointer to a field, and its value."""
    pointer = ""
    for part in path:
        step: str | int = part
        if isinstance(value, list):
            names = named(value)
            step = list(names).index(part) if names else int(part[1:-1])
        pointer += "/" + str(step).replace("~", "~0").replace("/", "~1")
        value = value[step]
    return pointer, value
