"""In a whole simulated cluster, no function's work grows faster than an object does.

Each specimen is stored at a usual size and at ten times that, worked on and deleted. That runs
admission, validation, field management, the controllers, the scheduler and a kubelet. Calls are
compared for each function, because a quadratic one is still small beside the sum of all others.
"""

import asyncio
import cProfile
import itertools
import pstats
from collections import Counter
from contextlib import suppress

import pytest

from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.errors import ApiError, NotFound
from tests.controlplane.controllers.simulated import simulated
from tests.grown_specimens import collections, grown, unshared
from tests.twin.api.boundaries import specimens

pytestmark = pytest.mark.ci(only=["*Service/plain", "*StatefulSet/rich"])

KINDS = {kind.kind: kind for kind in kinds.STORED}
CALLS_OUT = {"APIService", "MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"}
NOT_STORED = {"beside", "gated", "namespaceLabels", "status", "subresources"}
SPECIMENS = {
    name: each
    for name, each in specimens().items()
    if each["kind"] in KINDS.keys() - CALLS_OUT and "gated" not in each and name != "Event/old"
}
USUAL = 20
PROPORTIONAL = 50
"""Between linear and quadratic, as a large object also misses the caches that a small one hits."""


class Trials:
    """Stores variants of one specimen, each in a namespace of its own."""

    def __init__(self, user, specimen):
        self._user = user
        self._kind = KINDS[specimen["kind"]]
        self._neighbors = specimen.get("beside", ())
        self._numbers = itertools.count()
        self.specimen = {"apiVersion": self._kind.api_version} | {
            key: value for key, value in unshared(specimen).items() if key not in NOT_STORED
        }
        if self.specimen["apiVersion"] != self._kind.api_version:
            self._kind = kinds.find_kind(self.specimen["apiVersion"], self._kind.kind)

    async def accepted(self, change, paths):
        """Return the paths at which the specimen can be changed, all together, and stay valid."""
        namespace, chosen = await self._namespace(), []
        for path in paths:
            with suppress(ApiError):
                await self._live(self.changed(change, [*chosen, path]), namespace, 0)
                chosen.append(path)
        return chosen

    def changed(self, change, paths):
        obj = self.specimen
        for path in paths:
            obj = change(obj, path)
        return obj

    async def calls(self, obj):
        """Return how often each function is called in the life of the object."""
        namespace = await self._namespace()
        with cProfile.Profile() as profile:
            await self._live(obj, namespace, 3)
        counts = pstats.Stats(profile).stats.items()
        return Counter({f"{file}:{line} {name}": row[1] for (file, line, name), row in counts})

    async def _live(self, obj, namespace, seconds):
        client, kind = self._user.client, self._kind
        namespace = namespace if kind.namespaced else ""
        if kind == kinds.NAMESPACE:  # Those of earlier trials are held by their finalizers.
            obj = replaced(obj, ("metadata", "name"), lambda name: f"{name}-{next(self._numbers)}")
        name = meta.name(await client.create(kind, obj, namespace))
        await asyncio.sleep(seconds)
        with suppress(NotFound):
            await client.patch(kind, name, {"metadata": {"labels": {"changed": "yes"}}}, namespace)
            await client.delete(kind, name, namespace, grace_period_seconds=0)
            await client.patch(kind, name, {"metadata": {"finalizers": None}}, namespace)
        await asyncio.sleep(seconds or 0.5)

    async def _namespace(self):
        name = f"trial-{next(self._numbers)}"
        await self._user.create(kinds.NAMESPACE, name)
        quota = {"metadata": {"name": "few"}, "spec": {"hard": {"pods": "2"}}}
        await self._user.client.create(kinds.RESOURCE_QUOTA, quota, name)
        await self._user.client.create(kinds.SERVICE_ACCOUNT, {"metadata": {"name": "web"}}, name)
        await asyncio.sleep(1)
        for each in self._neighbors:
            kind = KINDS[each["kind"]]
            with suppress(ApiError):  # One without a namespace is there from the last trial.
                await self._user.client.create(kind, each, name if kind.namespaced else "")
        return name


def leaves(value, wanted, path=()):
    """Yields the path of each value of the wanted type."""
    if type(value) is wanted:
        yield path
    elif isinstance(value, dict | list):
        for key, part in enumerate(value) if isinstance(value, list) else value.items():
            yield from leaves(part, wanted, (*path, key))


def replaced(specimen, path, replace):
    holder = obj = unshared(specimen)
    for key in path[:-1]:
        holder = holder[key]
    holder[path[-1]] = replace(holder[path[-1]])
    return obj


async def assert_growth(trials, change, paths, usual, most):
    """No function is called over `most` times as often at ten times the usual size."""

    def at(size):
        return lambda obj, path: change(obj, path, size)

    async def suspects(size):
        chosen = await trials.accepted(at(10 * size), paths)
        few = await trials.calls(trials.changed(at(size), chosen))
        many = await trials.calls(trials.changed(at(10 * size), chosen))
        return [
            f"{function}: {few[function]} calls, then {count}"
            for function, count in many.most_common()
            if count > max(most * few[function], 10_000)
        ]

    # The work also jumps once where an object is too large for some shortcut.
    too_fast = await suspects(usual) and await suspects(2 * usual)
    assert not too_fast, "\n".join(too_fast)


@pytest.mark.parametrize("specimen", SPECIMENS.values(), ids=SPECIMENS)
@simulated()
async def test_work_grows_in_proportion_to_lists_and_maps(user, specimen):
    trials = Trials(user, specimen)
    every = list(collections(trials.specimen))
    containers = [path for path in every if path[-1] in ("containers", "initContainers")]
    paths = [path for path in every if path not in containers]

    def depth(path):
        return sum(type(key) is int for key in path)

    # Lists that grow side by side reveal their products; nested ones would multiply the input.
    for _, alike in itertools.groupby(sorted(paths, key=depth), depth):
        await assert_growth(trials, grown, list(alike), USUAL, PROPORTIONAL)
    # A kubelet looks at the whole pod whenever a container starts. Its steps are checked singly.
    await user.change(kinds.NODE, "node-1", taints=[{"key": "closed", "effect": "NoSchedule"}])
    await assert_growth(trials, grown, containers, USUAL, PROPORTIONAL)


@pytest.mark.parametrize("specimen", SPECIMENS.values(), ids=SPECIMENS)
@simulated()
async def test_work_grows_in_proportion_to_strings(user, specimen):
    def longer(obj, path, length):
        return replaced(obj, path, lambda text: text * (length // (len(text) or 1)))

    trials = Trials(user, specimen)
    paths = [path for path in leaves(trials.specimen, str) if len(path) > 1]
    await assert_growth(trials, longer, paths, 500, PROPORTIONAL)


@pytest.mark.parametrize("specimen", SPECIMENS.values(), ids=SPECIMENS)
@simulated()
async def test_work_does_not_grow_with_a_number(user, specimen):
    def larger(obj, path, number):
        return replaced(obj, path, lambda _: number)

    trials = Trials(user, specimen)
    await assert_growth(trials, larger, list(leaves(trials.specimen, int)), 10_000, 3)
