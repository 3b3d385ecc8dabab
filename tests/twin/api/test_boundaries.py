"""Validation and defaults agree with kube-apiserver's, field by field, in a real cluster.

CI replays the recorded answers instead.
"""

import os
import re
from collections import Counter

import pytest

from tests.twin import sides
from tests.twin.api.boundaries import Boundaries, specimens
from tests.twin.api.excuses import excuse

pytestmark = [pytest.mark.release, *sides.MARKS]


async def test_boundary_values_get_the_same_responses() -> None:
    async with sides.both_sides(controllers=False) as both:
        boundaries = Boundaries(both, share=1 if sides.EVERYTHING else 0.03)
        for name, specimen in specimens().items():
            if re.search(os.environ.get("SPECIMENS", ""), name) and "gated" not in specimen:
                await boundaries.examine(specimen)

    for reason, count in Counter(excuse(case[0]) for case in boundaries.differing).items():
        print(f"{count:5} {reason or 'No reason is known'}")
    print(f"Of {boundaries.outcomes.total()} cases:")
    for outcome, count in boundaries.outcomes.most_common():
        print(f"{count:5} {outcome}")
    assert boundaries.outcomes
    assert all(excuse(line) for case in boundaries.differing for line in case)
