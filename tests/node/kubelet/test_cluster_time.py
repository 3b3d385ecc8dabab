"""In a cluster that was advanced, each timestamp and each wait goes by the right clock."""

import asyncio

import pytest

from podling.kube import kinds
from tests.node.kubelet.builders import (
    pod,
)
from tests.node.kubelet.steps import (
    COMMAND,
    TOKEN,
    crash,
    edit,
    key_file,
    mounting,
    served,
)
from tests.node.kubelet.virtual_node import UNAVAILABLE, on_virtual_node

DAY = 86400


@on_virtual_node
async def test_statuses_and_events_have_the_cluster_s_time(node):
    node.clock.move_to(DAY)
    status = await node.run(pod(activeDeadlineSeconds=3))
    own = (await node.client.get(kinds.NODE, "node-1"))["status"]["conditions"]
    stamps = [each["lastTransitionTime"] for each in status["conditions"] + own]
    stamps += [each["lastTimestamp"] for each in (await node.client.list(kinds.EVENT)).items]
    assert {each[:10] for each in (status["startTime"], *stamps)} == {"2026-01-02"}
    assert node.wire.times("StopContainer") == [3]


@pytest.mark.parametrize("method", ["RunPodSandbox", "CreateContainer"])
@on_virtual_node
async def test_a_failed_start_backs_off_after_an_advance_until_the_next_one(node, method):
    node.clock.move_to(DAY)
    node.wire.answers[method] = lambda _: UNAVAILABLE if len(node.wire.times(method)) < 9 else None
    await node.run(pod(), 9)
    node.clock.move_to(2 * DAY)
    await asyncio.sleep(1)
    assert node.wire.times(method) == [0, 1, 3, 7, 9]


@on_virtual_node
async def test_an_earlier_advance_does_not_shorten_a_crash_loop_s_delay(node):
    node.clock.move_to(DAY)
    await node.run(pod())
    await crash(node)
    await crash(node)
    await asyncio.sleep(15)
    assert node.wire.times("StartContainer") == [0, 5, 16]


@on_virtual_node
async def test_an_earlier_advance_does_not_take_the_last_two_seconds_after_a_long_hook(node):
    node.clock.move_to(DAY)
    node.runtime.stubborn.add("app")
    await node.run(pod(lifecycle={"preStop": {"sleep": {"seconds": 9}}}))
    await node.delete(9, grace_period_seconds=3)
    assert [each.timeout for each in node.wire.requests("StopContainer")] == [2]


@on_virtual_node
async def test_a_token_is_renewed_by_real_time_alone(node):
    node.clock.move_to(DAY)
    await node.start(runtime_check_interval=3600, clock_check_interval=3600)
    await node.create(kinds.SERVICE_ACCOUNT, "robot")
    await node.run(pod(serviceAccountName="robot", **mounting(projected=TOKEN)))
    first = key_file(node).read_text()
    assert not [timer for each in node.clock.timers for timer in each.pending()]
    node.clock.move_to(2 * DAY)
    await crash(node)
    assert key_file(node).read_text() == first
    await asyncio.sleep(480)
    assert key_file(node).read_text() != first


@on_virtual_node
async def test_a_volume_s_delay_outlasts_an_earlier_advance_and_ends_with_the_next(node):
    node.clock.move_to(DAY)
    await node.start(volume_delay=60)
    await node.run(pod(**mounting(configMap={"name": "c", "optional": True})))
    await node.create(kinds.CONFIG_MAP, "c", data={"k": "v"})
    for offset, exists in ((DAY, False), (DAY + 60, True)):
        node.clock.move_to(offset)
        await asyncio.sleep(1)
        assert key_file(node).exists() == exists


@on_virtual_node
async def test_a_failed_update_of_a_volume_is_repeated_after_ten_real_seconds(node):
    node.clock.move_to(DAY)
    await node.create(kinds.CONFIG_MAP, "c")
    await node.run(pod(**mounting(configMap={"name": "c"})))
    await node.client.delete(kinds.CONFIG_MAP, "c", "default")
    await asyncio.sleep(25)
    events = (await node.client.list(kinds.EVENT)).items
    assert [each["count"] for each in events if each["reason"] == "FailedMount"] == [3]


@on_virtual_node
async def test_an_advance_is_no_part_of_a_pull_s_duration_and_no_jump_of_the_clock(node, caplog):
    caplog.set_level("INFO")
    node.wire.delays["PullImage"] = 2
    await node.run(pod(imagePullPolicy="Always"), 1)
    node.clock.move_to(DAY)
    await asyncio.sleep(30)
    assert "in 2000ms" in (await node.events("Pulled"))[0]
    assert "jumped" not in caplog.text


@on_virtual_node
async def test_probes_and_the_retries_of_a_resize_keep_their_pace(node):
    node.wire.answers["UpdateContainerResources"] = UNAVAILABLE
    await node.run(pod(livenessProbe=COMMAND, requests={"cpu": "1"}))
    await edit(node, subresource="resize", resources={"requests": {"cpu": "2"}})
    node.clock.move_to(DAY)
    await asyncio.sleep(4.5)
    assert node.wire.times("ExecSync") == [10]
    assert node.wire.times("UpdateContainerResources") == [5, 7, 9]


@on_virtual_node
async def test_cpu_rates_are_in_real_time_and_the_age_of_logs_in_the_cluster_s(node):
    api = served(node)
    await node.start()
    first = await api.stats.summary()
    node.clock.move_to(DAY)
    assert await api.stats.summary() is first
    await asyncio.sleep(10)
    second = await api.stats.summary()
    assert (second["windowSeconds"], second["node"]["fs"]["time"]) == (10, "2026-01-02T00:00:11Z")
    assert api.logs.options({"sinceSeconds": "5"}).since == node.clock() - 5


@pytest.mark.parametrize("jump", [-DAY, DAY])
@on_virtual_node
async def test_setting_the_wall_clock_changes_no_crash_loop_delay_or_grace_period(node, jump):
    await node.run(pod(lifecycle={"preStop": {"sleep": {"seconds": 4}}}))
    await crash(node)
    await crash(node)
    node.jump += jump
    await asyncio.sleep(13)
    await node.delete(1)
    node.jump += jump
    await asyncio.sleep(5)
    assert node.wire.times("StartContainer") == [0, 5, 16]
    assert node.wire.requests("StopContainer")[0].timeout == pytest.approx(26, abs=1)
