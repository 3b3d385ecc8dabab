"""A shutdown as a container manager announces it."""

import asyncio
import signal

import pytest

from podling.node.kubelet.shutdown.power_signal import PowerSignal
from tests.node.kubelet.builders import pod


@pytest.mark.ci
async def test_sigpwr_begins_a_shutdown_that_ends_with_the_component(ready_node):
    ready_node.runtime.stubborn.add("app")
    await ready_node.create(pod())
    await ready_node.until_running()
    shutdown = ready_node.kubelet.shutdown
    power = PowerSignal(shutdown)
    await power.start()
    assert callable(signal.getsignal(signal.SIGPWR))
    assert not shutdown.under_way
    signal.raise_signal(signal.SIGPWR)
    await ready_node.until(lambda: shutdown.under_way, "the shutdown")
    await power.stop()
    assert signal.getsignal(signal.SIGPWR) == signal.SIG_DFL
    assert not [task for task in asyncio.all_tasks() if task.get_name().startswith(power.name)]
