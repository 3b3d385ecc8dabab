"""`--podling-watch-lag`, with a small controller that trusts its cache."""

import pytest

from tests.e2e.inner_pytest import inner_pytest

pytestmark = pytest.mark.e2e

SUITE = '''
import asyncio
import pytest
from podling.kube import kinds

async def reconcile_twice(client, namespace):
    """Create a Secret unless the cache has one, and look again after an event or a while."""
    cache = asyncio.Queue()

    async def inform(events):
        async for event in events:
            cache.put_nowait(event)

    async with client.watch(kinds.SECRET, namespace) as events:
        informer = asyncio.create_task(inform(events))
        for _ in range(2):
            await client.create(kinds.SECRET, {"metadata": {"generateName": "key-"}}, namespace)
            try:
                await asyncio.wait_for(cache.get(), 3)
                break
            except TimeoutError:
                pass
        informer.cancel()
        await asyncio.wait([informer])

@pytest.mark.podling(nodes=0)
@pytest.mark.parametrize("fixture", ["podling_api", "podling_cluster"])
def test_one_secret(request, fixture):
    cluster = request.getfixturevalue(fixture)
    cluster.restore(cluster.snapshot())
    assert cluster.faults.clear() == []
    if fixture == "podling_cluster":
        assert not cluster.chaos.heal()

    async def run():
        async with cluster.client() as client:
            await reconcile_twice(client, "default")

    asyncio.run(run())
    count = len(cluster.get_all("secrets"))
    assert count == 1, f"it made {count} Secrets"

def test_the_controllers_and_waits_of_podling_are_not_slowed(podling_api):
    podling_api.kubectl("create", "deployment", "web", "--image=web")
    podling_api.wait_for("deployment/web", "Available")
'''


def outcome(folder, *options):
    with inner_pytest(folder, SUITE, "--tb=line", *options) as (inner, _):
        return inner.communicate()[0]


@pytest.mark.release
def test_the_controller_passes_without_a_lag(tmp_path):
    output = outcome(tmp_path, "-o", "podling_watch_lag=5m", "--podling-watch-lag=0")
    assert " 3 passed" in output, output


@pytest.mark.ci_root
@pytest.mark.parametrize("option", ["--podling-watch-lag=5m", "-opodling_watch_lag=5m"])
def test_with_a_lag_it_creates_twice_also_after_faults_were_cleared(tmp_path, option):
    output = outcome(tmp_path, option)
    assert " 2 failed, 1 passed" in output, output
    assert output.count("AssertionError: it made 2 Secrets") >= 2, output


@pytest.mark.release
@pytest.mark.parametrize("value", ["200", "-1s", "6m", "soon"])
def test_a_bad_lag_is_refused_before_any_test(tmp_path, capfd, value):
    assert outcome(tmp_path, f"--podling-watch-lag={value}") == ""
    assert f"--podling-watch-lag: '{value}' is not a duration" in capfd.readouterr().err
