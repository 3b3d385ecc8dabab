"""The controllers and the scheduler do what the real ones do."""

import os

import pytest

from tests.twin import generator, sides
from tests.twin.comparison import comparing
from tests.twin.report import report
from tests.twin.scenarios import written

pytestmark = sides.MARKS
if_everything = pytest.mark.skipif(not sides.EVERYTHING, reason="$TWIN is not `all`")

NEW_SEEDS = 500


async def test_a_sample_agrees():
    async with comparing() as comparison:
        assert not await report(comparison, written()[:20])


@if_everything
async def test_all_written_scenarios_agree():
    async with comparing() as comparison:
        assert not await report(comparison, written())


@if_everything
async def test_new_seeds_agree():
    first = int.from_bytes(os.urandom(4))
    scenarios = [generator.scenario(first + number) for number in range(NEW_SEEDS)]
    async with comparing() as comparison:
        assert not await report(comparison, scenarios, shrunk=3)
