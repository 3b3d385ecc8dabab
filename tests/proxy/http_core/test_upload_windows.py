"""The window of an HTTP/2 upload grows with its rate, within the node's budget."""

import pytest

from podling.proxy.http_core.upload_windows import UploadWindow, WindowBudget
from tests.proxy.http_core.raw_clients import Client
from tests.waiting import until

MIB = 1 << 20


def uploading(budget, seconds_per_window):
    window = UploadWindow(budget, 0)
    for turn in range(1, 10):
        before = window.size
        assert not window.receive(before - 1, turn * seconds_per_window)
        assert window.receive(1, turn * seconds_per_window) == (window.size > before)
    return window


@pytest.mark.parametrize(("seconds", "size"), [(0.9, 8 * MIB), (1, MIB // 8)])
def test_only_the_window_of_a_fast_upload_grows(seconds, size):
    assert uploading(WindowBudget(), seconds).size == size


def test_all_windows_stay_within_the_budget_and_return_their_share():
    budget = WindowBudget()
    windows = [uploading(budget, 0.1) for _ in range(100)]
    assert windows[10].size >= MIB
    assert sum(each.size - MIB // 8 for each in windows) <= 64 * MIB
    for each in windows:
        each.close()
    assert budget == WindowBudget()


@pytest.mark.timeout(120)
async def test_a_client_gets_the_wider_window_until_it_leaves(rig):
    async def discard(reader, _writer):
        while await reader.read(MIB):
            pass

    await rig.scripted(discard)
    rig.serve()
    client = Client(*await rig.connect())
    number = client.begin("/", ("content-length", str(1 << 40)), method="POST", end=False)
    while client.h2.local_flow_control_window(number) <= MIB // 8:
        while size := min(client.h2.local_flow_control_window(number), 16384):
            client.h2.send_data(number, bytes(size))
        client.flush()
        client.h2.receive_data(await client.reader.read(MIB))
    assert rig.servers.windows != WindowBudget()
    client.writer.transport.abort()
    await until(lambda: rig.servers.windows == WindowBudget(), "the budget to be returned")
