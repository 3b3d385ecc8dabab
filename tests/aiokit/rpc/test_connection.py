"""The ways of sending and receiving that save an iteration of the event loop."""

import asyncio

import pytest

from podling.aiokit.rpc import client, framing
from podling.aiokit.rpc.connection import RpcLimits
from podling.aiokit.rpc.framing import RpcError


async def test_each_message_is_handled_once_and_in_order_beyond_the_window(service) -> None:
    messages = [b"%d" % number * size for number in range(40) for size in (0, 1, 900, 20_000)]
    handled = []
    async with client.connect(service.address, RpcLimits(1 << 20, window=16 << 10)) as channel:
        call = channel.begin("/t/echo")
        for message in messages:
            call.send_now(message)
        call.end()
        await call.receive_each(handled.append)

    assert handled == messages


async def test_small_messages_need_no_task_but_still_open_the_window(service) -> None:
    tasks = []
    async with client.connect(service.address, RpcLimits(1 << 20, window=16 << 10)) as channel:
        call = channel.begin("/t/echo")

        def handle(message: bytes) -> None:
            tasks.append(asyncio.current_task())
            call.send(message) if len(tasks) < 100 else call.end()

        call.send(bytes(1019))  # With its prefix, such messages fill the window exactly.
        await call.receive_each(handle)

    assert len(tasks) == 100
    assert 50 < tasks.count(None) < 95


async def test_the_receiver_raises_a_handlers_error_and_handles_nothing_after_it(ours) -> None:
    call = ours.begin("/t/echo")
    handled = []

    def fail(message: bytes) -> None:
        handled.append(message)
        raise KeyError(message)

    for message in (b"a", b"b"):
        ours.loop.call_soon(call.on_data, framing.frame(message))
    with pytest.raises(KeyError):
        await call.receive_each(fail)
    assert handled == [b"a"]


async def test_the_rest_of_a_message_is_not_taken_for_one(ours) -> None:
    call = ours.begin("/t/echo")
    inner, handled = framing.frame(b"inner"), []
    call.on_data(framing.prefix(len(inner)))
    ours.loop.call_soon(call.on_data, inner)
    call.end()
    await call.receive_each(handled.append)

    assert handled == [inner]


async def test_a_small_message_beyond_the_limit_is_refused(service) -> None:
    async with client.connect(service.address, RpcLimits(3)) as channel:
        with pytest.raises(RpcError, match="larger than max"):
            await channel.ask("/t/echo", b"four").receive_each(pytest.fail)


async def test_a_message_sent_now_does_not_wait_for_the_next_iteration(ours) -> None:
    call = ours.begin("/t/echo")
    call.send(b"first")
    await call.receive()
    await asyncio.sleep(0)
    call.send_now(b"second")

    assert ours.session.queued_bytes(call) == 0
    assert await call.receive() == b"second"
