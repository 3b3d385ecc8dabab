import asyncio
from functools import partial

import pytest

from podling.controlplane.apiserver.users import User
from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.event_recorder import BATCH, MAX_WAITING, NORMAL, WARNING, EventRecorder
from podling.kube.objects.meta import Object
from podling.tools.simulate.api_server import ADMIN, MemoryApiServer
from tests import manifests
from tests.waiting import becomes

POD: Object = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "web", "namespace": "default", "uid": "u1"},
}


def recorder(client: Client) -> EventRecorder:
    return EventRecorder(client, "kubelet", lambda: 1000.0, host="node-1")


async def events(client: Client) -> dict[str, int]:
    found = await client.list(kinds.EVENT, "default")
    return {event["message"]: event["count"] for event in found.items}


async def written(client: Client, wanted: dict[str, int]) -> None:
    await becomes(lambda: events(client), wanted, pause=0.001)


async def test_what_happens_again_is_counted_in_one_event(client: Client) -> None:
    events = recorder(client)
    await events.start()
    events.event(POD, WARNING, "BackOff", "restarting a")
    await written(client, {"restarting a": 1})
    events.event(POD, WARNING, "BackOff", "restarting a")
    events.event(POD, NORMAL, "Started", "started b")
    await written(client, {"restarting a": 2, "started b": 1})
    await events.stop()


async def test_an_event_that_the_server_forgot_is_made_again(client: Client) -> None:
    events = recorder(client)
    await events.start()
    events.event(POD, NORMAL, "Pulled", "x")
    await written(client, {"x": 1})
    (found,) = (await client.list(kinds.EVENT, "default")).items
    await client.delete(kinds.EVENT, found["metadata"]["name"], "default")
    events.event(POD, NORMAL, "Pulled", "x")
    await written(client, {"x": 2})
    await events.stop()


async def test_stopping_writes_what_still_waits(client: Client) -> None:
    recording = recorder(client)
    await recording.start()
    for number in range(5):
        recording.event(POD, NORMAL, "R", str(number))
    await recording.stop()
    assert await events(client) == {str(number): 1 for number in range(5)}


async def test_a_server_that_is_away_for_a_moment_gets_the_event_later(
    server: MemoryApiServer, client: Client
) -> None:
    recording = recorder(client)
    await recording.start()
    server.down = True
    recording.event(POD, NORMAL, "R", "x")
    await asyncio.sleep(0.01)
    server.down = False
    await written(client, {"x": 1})
    await recording.stop()


@pytest.mark.release
async def test_too_much_is_dropped_and_said(
    client: Client, caplog: pytest.LogCaptureFixture
) -> None:
    batches = []

    async def create_all(batch) -> bool:
        batches.append(len(batch))
        return True

    recording = EventRecorder(client, "kubelet", lambda: 1000.0, create_all=create_all)
    for number in range(MAX_WAITING + 2):
        recording.event(POD, NORMAL, f"R{number}", str(number))
    await recording.start()
    await recording.stop()
    assert (sum(batches), max(batches)) == (MAX_WAITING, BATCH)
    assert "dropped 2 events" in caplog.text


def batching(server: MemoryApiServer, client: Client, user: User = ADMIN) -> EventRecorder:
    create_all = partial(server.core.event_batches().create, user)
    return EventRecorder(client, "scheduler", lambda: 1000.0, create_all=create_all)


pod = partial(manifests.pod, namespace="default", uid=lambda name: name)


@pytest.mark.release
async def test_a_burst_is_written_whole_with_a_revision_for_each_event(
    server: MemoryApiServer, client: Client
) -> None:
    recording = batching(server, client)
    for number in range(2000):
        recording.event(pod(f"p{number}"), NORMAL, "Scheduled", str(number))
    await recording.start()
    await written(client, {str(number): 1 for number in range(2000)})
    found = (await client.list(kinds.EVENT, "default")).items
    assert len({event["metadata"]["resourceVersion"] for event in found}) == 2000
    recording.event(pod("p7"), NORMAL, "Scheduled", "7")
    await recording.stop()
    assert (await events(client))["7"] == 2


async def test_a_refused_event_does_not_cost_the_others_of_its_batch(
    server: MemoryApiServer, client: Client
) -> None:
    recording = batching(server, client)
    for name, namespace in ("a", "default"), ("b", "missing"), ("c", "default"):
        recording.event(pod(name, namespace=namespace), NORMAL, "Scheduled", name)
    await recording.stop()
    assert [event["message"] for event in (await client.list(kinds.EVENT)).items] == ["a", "c"]


@pytest.mark.whole_api
async def test_a_batch_needs_the_permission_to_create_events(
    server: MemoryApiServer, client: Client
) -> None:
    nobody = User("nobody", ())
    recording = batching(server, Client(server.transport(nobody), user_agent="test"), nobody)
    for name in "ab":
        recording.event(pod(name), NORMAL, "Scheduled", name)
    await recording.stop()
    assert await events(client) == {}


async def test_recording_never_raises(client: Client, caplog: pytest.LogCaptureFixture) -> None:
    recorder(client).event({"metadata": {"name": "x", "labels": 7}}, NORMAL, "R", None)  # type: ignore[arg-type]
    assert "cannot record R on x" in caplog.text


async def test_components_of_one_process_record_under_their_own_names(client: Client) -> None:
    events = recorder(client)
    events.event(POD, NORMAL, "Killing", "twice")
    events.named("job-controller").event(POD, NORMAL, "Killing", "twice")
    await events.start()
    await events.stop()
    found = (await client.list(kinds.EVENT, "default")).items
    assert [event["source"]["component"] for event in found] == ["kubelet", "job-controller"]
