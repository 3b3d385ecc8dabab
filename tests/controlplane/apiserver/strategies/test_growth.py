"""Validation costs in proportion to each list and map of the specimens of all kinds."""

from functools import partial

import pytest

from podling.controlplane.apiserver.strategies import STRATEGIES
from tests.controlplane.apiserver.strategies.trying import NOW
from tests.grown_specimens import collections, grown, unshared
from tests.growth import calls
from tests.twin.api.boundaries import specimens

KINDS = {kind.kind: kind for kind in STRATEGIES}
SPECIMENS = {name: each for name, each in specimens().items() if each["kind"] in KINDS}
SIZE = 20


def create_and_update(obj):
    strategy = STRATEGIES[KINDS[obj["kind"]]]
    strategy.default(obj)
    strategy.prepare_create(obj, NOW)
    strategy.validate(obj)
    list(strategy.warnings(obj))
    strategy.validate_update(obj, obj)


@pytest.mark.ci(only=["Service/balanced", "PodTemplate/*"])
@pytest.mark.parametrize("specimen", SPECIMENS.values(), ids=SPECIMENS)
def test_ten_times_as_many_entries_cost_about_ten_times_as_much(specimen):
    def grows_too_fast(path, size):
        base, few, many = (
            calls(partial(create_and_update, grown(specimen, path, 1 + count)))
            for count in (size // 10, size, 10 * size)
        )
        return many - base > 15 * max(few - base, size)

    create_and_update(unshared(specimen))  # Whatever is done only once.
    suspects = [path for path in collections(specimen) if grows_too_fast(path, SIZE)]
    # The cost also jumps once where a list passes its limit, and so becomes invalid.
    assert not [path for path in suspects if grows_too_fast(path, 10 * SIZE)]
