"""Single changes to the objects of a `Bench`, in a seeded random order.

A change is a generator function: it takes one step, yields, and may take the step back.
"""

import contextlib
from random import Random

from podling.kube.objects import meta
from podling.kube.objects.errors import Invalid

UNDONE = "Then "


def walk(bench, changes, seed=0):
    """Yield a description after each step.

    Each change is first made and undone alone, so that no other hides it. Then they overlap.
    """
    rng = Random(seed)
    for most in (0, 2):
        made = []
        for change in rng.sample(changes, len(changes)):
            made.append(change(bench))
            yield next(made[-1], "nothing")
            if len(made) > most:
                yield from (UNDONE + step for step in made.pop(rng.randrange(len(made))))


def during(outer, inner):
    """Return a change for which `outer` sets the scene."""

    def change(bench):
        around = outer(bench)
        yield next(around, "nothing")
        yield from inner(bench)
        yield from around

    return change


def edit(target, **patch):
    def change(bench):
        for obj in bench.all(target)[:1]:
            kind, _, *subresource = target.split("/")
            exact = "/".join([kind, meta.name(obj), *subresource])
            bench.patch(exact, **patch)
            yield f"{target} got {patch}"
            if bench.all(exact):
                with contextlib.suppress(Invalid):
                    bench.patch(exact, **_inverse(patch, obj))
                yield f"{target} lost {patch}"

    return change


def respec(target, **spec):
    return edit(target, spec=spec)


def relabel(target, **labels):
    return edit(target, metadata={"labels": labels})


def report(target, **status):
    return edit(f"{target}/status", status=status)


def add(obj):
    target = f"{obj['kind']}/{meta.name(obj)}".replace("$NS", "default")

    def change(bench):
        if not bench.all(target):
            bench.create(obj)
            yield f"{target} was added"
        if bench.all(target):
            bench.delete(target)
            yield f"{target} was removed"

    return change


def remove(target, *successors, **options):
    def change(bench):
        if bench.all(target):
            bench.delete(target, **options)
            yield f"{target} was removed"
        if successors and not bench.all(target):
            bench.create(*successors)
            yield f"{target} came back"

    return change


def become(pattern, *behaviors):
    def change(bench):
        for behavior in behaviors:
            pods = bench.all(f"Pod/{pattern}")
            for pod in [one for one in pods if one["status"]["phase"] in ("Pending", "Running")][
                :1
            ]:
                bench.become(behavior, meta.name(pod))
                yield f"{meta.name(pod)} became {behavior}"

    return change


def _inverse(patch, before):
    if isinstance(patch, dict) and isinstance(before, dict):
        return {key: _inverse(value, before.get(key)) for key, value in patch.items()}
    return before
