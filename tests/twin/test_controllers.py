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
SAMPLE = """
    deployment_rolls_back deployment_recreates deployment_orphans_and_adopts
    deployment_keeps_its_conditions_in_order replica_set_picks_whom_to_delete
    stateful_set_keeps_order stateful_set_partition stateful_set_deletes_claims_when_scaled
    stateful_set_parallel_with_a_bad_image_fixed daemon_set_rolls_out_and_back
    job_completes job_failure_policy job_backoff_for_each_index cron_job_forbids
    budget_limits_evictions foreground_deletion_waits token_secret_is_filled_and_removed
    endpoints_follow_pods endpoints_are_mirrored quota_of_compute
    claim_waits_for_its_first_consumer claim_of_a_finished_pod_is_deleted
    pods_that_fit_nowhere affinity_waits_for_its_partner taint_evicts preemption_takes_the_lowest
"""
SAMPLE_SEEDS = range(2000, 2010)


@pytest.mark.ci_root
async def test_a_sample_agrees():
    by_name = {each.script.__name__: each for each in written()}
    scenarios = [by_name[name] for name in SAMPLE.split()]
    scenarios += map(generator.scenario, SAMPLE_SEEDS)
    async with comparing() as comparison:
        assert not await report(comparison, scenarios)


@pytest.mark.release
@if_everything
async def test_all_written_scenarios_agree():
    async with comparing() as comparison:
        assert not await report(comparison, written())


@pytest.mark.release
@if_everything
async def test_new_seeds_agree():
    first = int.from_bytes(os.urandom(4))
    scenarios = [generator.scenario(first + number) for number in range(NEW_SEEDS)]
    async with comparing() as comparison:
        assert not await report(comparison, scenarios, shrunk=3)
