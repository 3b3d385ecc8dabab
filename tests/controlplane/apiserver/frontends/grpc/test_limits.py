"""Many calls on one connection wait for their turn, or are refused with a reason."""

import asyncio
import contextlib
from collections import Counter

import grpc
import orjson
import pytest
from grpc import StatusCode

from podling.controlplane.apiserver.frontends.grpc import gate, lists, message_budget
from podling.controlplane.apiserver.frontends.grpc.callers import Caller, current_caller
from podling.controlplane.apiserver.frontends.grpc.keyed_slots import KeyedSlots
from podling.controlplane.apiserver.users import User
from podling.controlplane.clusterpb import cluster_pb2 as pb
from podling.kube.objects import errors
from tests.controlplane.apiserver.api import config_map
from tests.controlplane.apiserver.frontends.grpc.both_ports import both_ports
from tests.controlplane.apiserver.frontends.grpc.clients import CONFIG_MAP, refused
from tests.waiting import until

pytestmark = pytest.mark.timeout(600)

GET = pb.GetRequest(kind=CONFIG_MAP, namespace="default", name="a")
WATCH = pb.WatchRequest(kind=CONFIG_MAP, field_selector="metadata.name=a")


def client_of(ports, door):
    if door == "token":
        return ports.client("admin")
    return ports.client(certificate="admin", port=ports.grpc.port)


@pytest.mark.release
@pytest.mark.parametrize("door", ["certificate", "token"])
async def test_5000_concurrent_calls_on_one_channel_succeed(door):
    async with both_ports() as ports, client_of(ports, door) as client:
        await client.create(config_map("a"))
        calls = [client.objects.Get(GET) for _ in range(5000)]
        assert Counter([await each.code() for each in calls]) == {StatusCode.OK: 5000}


@pytest.mark.parametrize("limit", [3, pytest.param(gate.OPEN_STREAMS_MAX, marks=pytest.mark.ci)])
async def test_a_watch_beyond_the_limit_is_refused_and_other_calls_go_on(limit, monkeypatch):
    monkeypatch.setattr(gate, "OPEN_STREAMS_MAX", limit)
    async with both_ports() as ports, client_of(ports, "certificate") as client:
        watches = [client.objects.Watch(WATCH) for _ in range(limit)]
        await asyncio.gather(*(each.initial_metadata() for each in watches))
        code, status = await refused(client.objects.Watch(WATCH).read())
        assert code == StatusCode.RESOURCE_EXHAUSTED
        assert f"{limit} open streams" in status["message"]
        await client.create(config_map("a"))
        assert {(await each.read()).type for each in watches} == {pb.WatchEvent.ADDED}

        async def opens(caller):
            with contextlib.suppress(grpc.RpcError):
                return await caller.objects.Watch(WATCH).read()

        async with client_of(ports, "certificate") as another:
            assert await opens(another)
        watches[0].cancel()
        await until(lambda: opens(client))


async def test_calls_beyond_those_that_may_run_wait_for_them(monkeypatch):
    monkeypatch.setattr(gate, "RUNNING_CALLS_MAX", 1)
    async with both_ports() as ports, client_of(ports, "token") as client:
        await client.create(config_map("a"))
        unsent = client.channel.stream_unary("/podling.cluster.v1.Objects/Get")()

        async def waits():
            return await client.objects.Get(GET, timeout=0.2).code() == StatusCode.DEADLINE_EXCEEDED

        await until(waits)
        unsent.cancel()
        assert await client.objects.Get(GET).code() == StatusCode.OK


async def test_a_user_who_sends_no_messages_does_not_hold_up_another():
    async with (
        both_ports() as ports,
        ports.client("bob") as bob,
        ports.client("admin") as admin,
    ):
        await bob.channel.channel_ready()  # Calls that wait for a connection lose their order.
        start = bob.channel.stream_unary("/podling.cluster.v1.Objects/Get")
        unsent = [start() for _ in range(2 * message_budget.READERS)]
        # This is refused before its message is read, so it shows that the others have arrived.
        await refused(bob.objects.Get(GET, metadata=[("impersonate-uid", "1")]))
        await admin.create(config_map("a"))
        assert not any(each.done() for each in unsent)


async def test_a_key_is_forgotten_once_nobody_holds_or_wants_its_slot():
    slots = KeyedSlots(1)

    async def wait():
        async with slots.slot("a"):
            pass

    async with slots.slot("a"):
        assert slots.is_full("a")
        assert not slots.is_full("b")
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(wait(), 0.01)
    assert not slots.is_full("a")
    assert not any(vars(slots)[name] for name in ("_semaphores", "_users"))


async def test_large_lists_take_turns_and_all_succeed(monkeypatch):
    monkeypatch.setattr(lists, "TURN_SECONDS", 3600)  # Only the end of a call can end its turn.
    async with both_ports() as ports, client_of(ports, "token") as client:
        for name in "ab":
            await client.create(config_map(name, {"k": "v" * 600_000}))
        request = pb.ListRequest(kind=CONFIG_MAP, namespace="default")
        calls = [client.objects.List(request, timeout=60) for _ in range(4 * lists.TURNS)]
        await calls[0]
        for each in calls[1::2]:
            each.cancel()
        assert {len((await each).objects) for each in calls[::2]} == {2}


async def test_a_large_list_waits_for_a_turn_and_a_small_one_does_not(monkeypatch):
    monkeypatch.setattr(lists, "TURNS", 0)
    async with both_ports() as ports, client_of(ports, "token") as client:
        request = pb.ListRequest(kind=CONFIG_MAP, namespace="default")
        await client.create(config_map("a", {"k": "v" * 600_000}))
        assert len((await client.objects.List(request)).objects) == 1
        await client.create(config_map("b", {"k": "v" * 600_000}))
        waiting = client.objects.List(request, timeout=0.5)
        assert await waiting.code() == StatusCode.DEADLINE_EXCEEDED


@pytest.mark.parametrize("as_text", [False, True])
async def test_a_list_larger_than_a_page_has_the_same_objects(monkeypatch, as_text):
    async with both_ports() as ports, client_of(ports, "token") as client:
        for name, text in {"a": "v" * 200, "b": "ü" * 20_000}.items():
            await client.create(config_map(name, {"k": text}))
        request = pb.ListRequest(kind=CONFIG_MAP, namespace="default", as_text=as_text)
        usual = await client.objects.List(request)
        monkeypatch.setattr(lists, "PAGE_BYTES", 1)
        large = await client.objects.List(request)
        assert (large.objects, large.texts) == (usual.objects, usual.texts)
        assert int(large.resource_version) >= int(usual.resource_version)


class UnreadCall:
    """Stands in for the library's context of a call whose response is not sent yet."""

    def __init__(self):
        self.callbacks = []

    def add_done_callback(self, callback):
        self.callbacks.append(callback)


async def test_a_user_with_an_unread_list_gets_no_further_one_until_it_ends(monkeypatch):
    monkeypatch.setattr(lists, "UNSENT_SECONDS", 0.01)
    turns = lists.Turns()

    async def begin(user, size=lists.UNSENT_BYTES):
        current_caller.set(Caller(User(user)))
        await turns.wait(call := UnreadCall(), size)
        return call

    unread = await begin("alice")
    with pytest.raises(errors.TooManyRequests):
        await begin("alice")
    await begin("alice", lists.PAGE_BYTES)
    await begin("bob")
    monkeypatch.setattr(lists, "UNSENT_SECONDS", 3600)
    async with asyncio.TaskGroup() as tasks:
        waiting = tasks.create_task(begin("alice"))
        await asyncio.sleep(0)
        assert not waiting.done()
        for callback in unread.callbacks:
            callback(unread)


async def test_a_watch_delivers_large_and_small_events_in_order():
    async with both_ports() as ports, client_of(ports, "token") as client:
        watch = client.objects.Watch(pb.WatchRequest(kind=CONFIG_MAP, namespace="default"))
        await watch.initial_metadata()
        sizes = [600_000, 1, 600_000]
        for number, size in enumerate(sizes):
            await client.create(config_map(f"c{number}", {"k": "v" * size}))
        events = [orjson.loads((await watch.read()).object) for _ in sizes]
        assert [len(each["data"]["k"]) for each in events] == sizes
