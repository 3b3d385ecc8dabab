"""The trials of an object's creation, deletion, bad change and upgrade."""

import re
from collections.abc import Sequence

from podling.kube import kinds
from podling.kube.objects.comparison import dotted
from podling.tools.explore.comparing import children
from podling.tools.explore.comparing.problems import Problem
from podling.tools.explore.errors import Declined, Inconclusive, Skipped, Stuck
from podling.tools.explore.observing.fields import READY, Fields, Key
from podling.tools.explore.observing.states import PODS, STORES, Difference, Place
from podling.tools.explore.planning.sample import Sample, merge_patch
from podling.tools.explore.planning.spec_changes import Change
from podling.tools.explore.trying import complaints, neighbors, transitions
from podling.tools.explore.trying.subject import Subject
from podling.tools.explore.trying.user import POLICY

PROBES_MAX = 2
"""A request from the operator's startup that is refused at most this often is a feature probe."""
CHANGES_MAX = 3
BAD = "explore-bad-change"
_LABEL_AS_BAD = f"""has(object.metadata.labels)
    ? [JSONPatch{{op: "add", path: "/metadata/labels/{BAD}", value: "yes"}}]
    : [JSONPatch{{op: "add", path: "/metadata/labels", value: {{"{BAD}": "yes"}}}}]"""
_IN_PODS = (r"(image|tag)$", r"(env|resources|memory|cpu|args)$")
"""The fields of a spec that usually end up in pods, the likeliest first."""
_ORDERED = "A StatefulSet does not replace a pod that is not Ready. The operator has to delete it."


def create(subject: Subject, *, needs_no_rights: bool = False) -> None:
    """Create the object, and check the refusals that all other runs accept as their baseline."""
    run = subject.run
    user = subject.user
    subject.create()
    alarms = {each.text for each in complaints.current_signals(run) if each.is_alarm}
    user.usual -= alarms | subject.baseline.refusals[run.step]
    user.wait()
    for each in complaints.refusals(run):
        is_probe = str(each) in subject.baseline.refusals[0] and each.times <= PROBES_MAX
        if is_probe or (each.lacks_right and needs_no_rights):
            subject.remark(complaints.DISPENSABLE, each)
            user.usual.add(str(each))
    if refusal := complaints.check_refusals(run, user.usual):
        raise Declined(refusal)


def delete(subject: Subject) -> Problem | None:
    return _delete(subject, subject.sample.key, subject.create())


def delete_namespace(subject: Subject) -> Problem | None:
    key = subject.sample.key
    account = subject.run.scenario.service_account or ""
    if key.namespace in ("default", "kube-system", "kube-public", account.rpartition("/")[0]):
        key = key._replace(namespace=neighbors.NAMESPACE)
        subject.prepare()
        neighbors.create_copy(subject, key, {})
        made = subject.children()
    else:
        made = subject.create()
        bindings = subject.run.parent.api.request("GET", kinds.ROLE_BINDING.path(key.namespace))
        if account and bindings["items"]:
            raise Skipped("the operator's own rights may be in the object's namespace")
    return _delete(subject, Key("Namespace", "", "", key.namespace), made)


def changes_of_pods(sample: Sample) -> list[Change]:
    found = [e for p in _IN_PODS for e in sample.changes if re.search(p, dotted(e.path).lower())]
    return [each for each in found if not each.is_one_way][:CHANGES_MAX]


def bad_change(subject: Subject) -> None:
    run = subject.run
    user = subject.user
    sample = subject.sample

    def bad_pods() -> list[str]:
        pods = run.cluster.api.request("GET", f"{kinds.POD.path()}?labelSelector={BAD}")["items"]
        return [f"{Key.of({**each, 'kind': 'Pod'})} is still there, and not Ready" for each in pods]

    def unready() -> list[str]:
        state = subject.baseline.names.state(run.journal.snapshot)
        found = subject.baseline.differences(sample.step, state)
        return [f"{e.place.key} lacks Ready pods" for e in found if e.place.path in READY]

    made = subject.create()
    run.cluster.pods.unready(selector=BAD)
    user.mutate_new_pods(_LABEL_AS_BAD)
    user.commands = [*sample.commands, "# Next, use a value that keeps the pods from starting."]
    changed = sample.obj
    for change in changes_of_pods(sample):
        changed = change.apply_to(changed)
        user.patch(sample.key, merge_patch(sample.obj, changed))
        user.wait(lambda: not bad_pods() and run.pace.idle < run.patience.least)
        if bad_pods():
            break
    else:
        raise Inconclusive("no change of an image, a variable or resources has made new pods")
    user.delete(POLICY)
    user.commands.pop()
    user.patch(sample.key, merge_patch(changed, sample.obj))
    user.wait(lambda: bad_pods() or unready())
    user.commands.append(f"kubectl get pods -n {sample.namespace}")
    if lines := bad_pods() + unready():
        hint = [_ORDERED] if any(each.kind == "StatefulSet" for each in made) else []
        raise Stuck("the object stays stuck after a bad change is undone", "\n".join(lines + hint))


def upgrade(new: str | Sequence[str], subject: Subject) -> Problem | None:
    run = subject.run
    baseline = subject.baseline
    journal = run.journal
    try:
        for step in range(subject.sample.step + 1):
            run.begin(step)
            run.wait(run.has_settled)
        if not run.requests():
            raise Stuck("it writes nothing for the object")
    except Stuck as stuck:
        raise Inconclusive(f"the old operator does not work ({stuck}; {run.log(1)})") from None
    old = baseline.names.state(journal.snapshot)
    subject.user.usual |= set(map(str, complaints.refusals(run)))
    subject.user.commands += [*subject.sample.commands, "# Replace the old operator with the new."]
    journal.history.mark()
    run.has_fault = True
    run.crash()
    run.operator.replace_command(new)
    run.restart()

    def differences() -> list[Difference]:
        found = baseline.differences(run.step, baseline.names.state(journal.snapshot))
        return [e for e in found if transitions.matters(e, old) and not subject.sample.has(e.place)]

    subject.user.wait(differences)
    refusal = complaints.check_refusals(run, subject.user.usual, is_done=not differences())
    now = baseline.names.state(journal.snapshot).now
    gone = [key for key, values in old.now.items() if values and not now.get(key)]
    lost = [Difference(Place(key, ()), "missing", has_existed=True) for key in gone]
    for place in baseline.replaced_places(run.step, journal.snapshot, journal.history):
        lost.append(Difference(place, "replaced"))
        if place.path == PODS or place.key.kind == "Pod":
            subject.remark("The upgrade restarts the pods of", place.key)
    if lost := [each for each in lost if each.place.key.kind in STORES]:
        return Problem(run.step, lost, Stuck(f"the upgrade loses {lost[0].place.key}"))
    if not differences():
        return None
    return Problem(
        run.step, differences(), Stuck("the upgrade does not end like a new install", refusal)
    )


def _delete(subject: Subject, doomed: Key, made: dict[Key, Fields]) -> Problem | None:
    objects = subject.objects

    def left() -> list[Key]:
        return [e for e in made if objects.get(e) is not None and e.kind not in children.DATA]

    def own() -> list[Key]:
        # A child that refers to the deleted namespace counts too, even if several objects share it.
        owners = subject.sample.key, doomed
        return [e for e in left() if any(children.is_made_for(o, e, made[e]) for o in owners)]

    subject.user.delete(doomed)
    subject.user.wait(lambda: objects.get(doomed) or own())
    complaints.check_refusals(
        subject.run, subject.user.usual, is_done=not (objects.get(doomed) or own())
    )
    if objects.get(doomed):
        held = [
            Difference(Place(key, path), "different", None, values[path])
            for key, values in objects.items()
            if values and ("metadata", "deletionTimestamp") in values
            if (path := ("metadata", "finalizers")) in values
        ]
        stuck = Stuck(f"the deletion of {doomed} never ends")
        return Problem(subject.run.step, held, stuck, origins={"deletion hangs"})
    for key in set(left()) - set(own()):
        subject.remark("These outlive the object, but may be shared", subject.masked_key(key))
    differences = [Difference(Place(subject.masked_key(key), ()), "left over") for key in own()]
    origins = {("leaks", key.kind) for key in own()}
    return Problem(subject.run.step, differences, origins=origins) if differences else None
