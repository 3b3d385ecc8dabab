"""Controllers under faults: the same end state, nothing twice; and that this can fail."""

import asyncio
import os
import subprocess
import sys

import pytest
from click.testing import CliRunner

from podling.cli.testing.simulate import simulate
from podling.kube.kinds import REPLICA_SET
from podling.tools.simulate.cluster import runs
from podling.tools.simulate.cluster.injected_bugs import BUGS
from podling.tools.simulate.cluster.scenarios import SCENARIOS, specs
from podling.tools.simulate.cluster.user import User
from podling.tools.simulate.cluster.world import World, WorldConfig

ROUGH = 5
"""A seed with the highest rates of losses and lags."""
SLOW = [
    pytest.param("clock-jumps", marks=pytest.mark.ci_root),
    pytest.param("node-failure", marks=pytest.mark.release),
]


@pytest.mark.ci
@pytest.mark.parametrize("name", ["deployments", *SLOW])
def test_a_scenario_ends_as_it_does_without_faults(name: str) -> None:
    outcome = runs.run(SCENARIOS[name], ROUGH)
    assert outcome.violation is None
    assert outcome.killed


@pytest.mark.release
@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", SCENARIOS)
@pytest.mark.parametrize("seed", (1, 2))
def test_all_scenarios_with_more_seeds(seed: int, name: str) -> None:
    result = CliRunner().invoke(simulate, ["cluster", f"--seed={seed}", f"--scenario={name}"])
    assert result.exit_code == 0, result.output


@pytest.mark.release
@pytest.mark.timeout(900)
def test_every_controller_writes_in_some_scenario_and_so_may_be_killed() -> None:
    controllers, writers = {"scheduler"}, set[str]()

    async def observed(user: User) -> None:
        replicas = (loop for loop in world.time._loops if loop.name.startswith("replica"))
        tasks = (task.get_name() for loop in replicas for task in asyncio.all_tasks(loop))
        controllers.update(name.partition("/")[0] for name in tasks if name.endswith("/worker-0"))
        world.faults.active = True
        await scenario(user)

    for scenario in SCENARIOS.values():  # noqa: B007 - `observed` reads it
        world = World(WorldConfig())
        world.run(observed)
        writers |= world.faults.writers
    assert len(controllers) > 30
    assert controllers - writers == set()


async def replica_sets(user: User) -> None:
    names = [f"web-{number}" for number in range(12)]
    for name in names:
        await user.create(REPLICA_SET, name, specs.workload(name))
        await user.until_status(REPLICA_SET, name, replicas=1)
    for name in names:
        await user.delete(REPLICA_SET, name)
    await asyncio.sleep(20)


@pytest.mark.release
@pytest.mark.parametrize(
    ("bug", "invariant"),
    [
        ("lost-means-failed", "nothing twice"),
        pytest.param("stale-leader", "nothing twice", marks=pytest.mark.release),
        pytest.param("lost-means-deleted", "same end state", marks=pytest.mark.release),
    ],
)
def test_an_injected_bug_is_found(bug: str, invariant: str) -> None:
    """Which seed finds it changes with every change to the code, so the test searches."""
    for seed in range(ROUGH, 100):
        if violation := runs.run(replica_sets, seed, BUGS[bug]).violation:
            assert violation.invariant == invariant
            assert runs.run(replica_sets, seed).violation is None
            return
    pytest.fail("no seed finds it")


@pytest.mark.release
def test_a_seed_replays_exactly() -> None:
    first, again = (runs.run(SCENARIOS["volumes"], ROUGH) for _ in range(2))
    assert first.violation is None
    assert first.trace.lines == again.trace.lines


@pytest.mark.release
@pytest.mark.timeout(900)
def test_a_seed_replays_exactly_in_another_process() -> None:
    command = [sys.executable, "-m", "podling", "simulate", "cluster", f"--seed={ROUGH}", "--trace"]
    command += ["--scenario=deployments", "--scenario=jobs", "--scenario=devices"]
    first, again = (
        subprocess.check_output(command, env=os.environ | {"PYTHONHASHSEED": salt}).splitlines()
        for salt in "12"
    )
    assert first == again
