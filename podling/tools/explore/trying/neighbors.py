"""The trials with a copy of the object, which has another name or namespace."""

import contextlib
from collections import Counter

from podling.tools.explore.comparing import children
from podling.tools.explore.comparing.problems import Problem
from podling.tools.explore.errors import Declined, Inconclusive, Stuck
from podling.tools.explore.observing.fields import Fields, Key
from podling.tools.explore.observing.states import Difference
from podling.tools.explore.planning.spec_changes import NOT_SPEC
from podling.tools.explore.trying import complaints
from podling.tools.explore.trying.subject import Subject

NAMESPACE = "explore-other"
NAME_MAX = 63
_COLLISION = frozenset({"objects collide"})


def second(subject: Subject) -> Problem | None:
    key = subject.sample.key
    return _check_coexistence(subject, key._replace(name=f"{key.name}-2"))


def namesake(subject: Subject) -> Problem | None:
    return _check_coexistence(subject, subject.sample.key._replace(namespace=NAMESPACE))


def long_name(subject: Subject) -> None:
    key = subject.sample.key._replace(name=subject.sample.key.name.ljust(NAME_MAX, "x"))
    subject.prepare()
    with contextlib.suppress(Declined):  # It is right to refuse such a name, and to say so.
        if lacking := create_copy(subject, key, {}):
            raise Stuck(
                f"an object with a name of {NAME_MAX} characters fails without reporting an error",
                lacking,
            )


def create_copy(subject: Subject, key: Key, existing: dict[Key, Fields]) -> str:
    """Create a copy of the object under `key`, and describe its missing children, if any.

    Raises Declined if the operator reports why they are missing.
    """
    sample = subject.sample
    user = subject.user
    objects = subject.baseline.expected[sample.step].now
    usual = {each: objects.get(each) or {} for each in subject.baseline.made[sample.step]}
    own = {k: v for k, v in usual.items() if v and children.is_made_for(sample.key, k, v)}

    def lacking() -> Counter[str]:
        made = subject.children()
        # The copy may have become an additional owner of an existing child.
        now = {each: subject.objects[each] or {} for each in existing}
        made |= {each: values for each, values in now.items() if values != existing[each]}
        return children.count_by_kind(own) - children.count_by_kind(made)

    # Rename the children that the spec names, since such a collision would be the user's error.
    is_moved = key.namespace != sample.key.namespace
    names = {e.name for e in existing if not is_moved or e.namespace != sample.key.namespace}
    spec = {name: value for name, value in sample.obj.items() if name not in NOT_SPEC}
    metadata = sample.obj["metadata"] | {"name": key.name, "namespace": key.namespace}
    if is_moved:
        user.copy_namespace(sample.key.namespace, key.namespace)
    user.create(sample.obj | children.with_other_names(spec, names) | {"metadata": metadata})
    subject.settle(lambda: lacking() or not subject.run.requests())
    if is_moved and not subject.run.requests():
        raise Inconclusive("the operator does not act in another namespace")
    if lacking() and (signal := complaints.unexpected_signal(subject.run, user.usual)):
        raise Declined(f"the operator reports trouble with the object ({signal.text})")
    return "\n".join(f"it lacks {count} {what}" for what, count in lacking().items())


def _check_coexistence(subject: Subject, other: Key) -> Problem | None:
    first = subject.create()

    def taken() -> list[Difference]:
        return children.takeover_differences(first, subject.objects, subject.sample.key, other)

    lacking = create_copy(subject, other, first)
    summary = "a second object takes over a child of the first"
    if not taken():
        if lacking:
            raise Stuck("a second object fails without reporting an error", lacking, _COLLISION)
        services = children.selectors(first)
        for selector, key in children.selectors(subject.children()).items():
            if services.get(selector, key) != key:
                details = f"{services[selector]} and {key} have the same selector"
                raise Stuck("the Services of two objects select each other's pods", details)
        summary = "the deletion of a second object harms a child of the first"
        subject.user.delete(other)
        subject.user.wait(taken)  # The trial `delete` checks the refused requests.
    if not taken():
        return None
    return Problem(subject.run.step, taken(), Stuck(summary), origins=_COLLISION)
