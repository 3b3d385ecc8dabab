"""The trace of Raft, read from a real store's socket."""

from contextlib import aclosing
from functools import partial
from pathlib import Path

import pytest

from podling.controlplane.apiserver.storage.interface import StorageError
from podling.controlplane.replica import tracing
from podling.programs.adapters.storage_socket import trace_client
from podling.programs.adapters.storage_socket.storage_server import Service, StorageServer
from podling.programs.store.embedded_storage import EmbeddedStorage
from tests.controlplane.store.members import Members
from tests.waiting import until


@pytest.fixture
async def members(tmp_path: Path):
    made = Members(tmp_path)
    servers = await made.start(3)
    yield made
    for server in servers:
        await made.stop(server)


async def test_a_subscriber_sees_appends_without_their_content_and_leaves_nothing(
    members, tmp_path
):
    leader, path = await members.leader(), tmp_path / "s"
    storage, replica = EmbeddedStorage(leader.store), leader.replica
    service = Service(storage, leader.store.status, bytes, partial(tracing.reports, replica))
    server = StorageServer(path, service)
    await server.start()
    assert replica.observers == []
    async with aclosing(trace_client.reports(str(path))) as reports:
        first = await anext(reports)
        assert (first["leader"], len(first["followers"])) == (first["name"], 2)
        await storage.put(b"private", b"private", expected_revision=0)
        async for report in reports:
            assert "private" not in repr(report)
            if appends := [each for each in report["messages"] if each["entries"]]:
                break
        assert (appends[0]["direction"], appends[0]["type"]) == ("sent", "AppendRequest")
        assert first["log"]["last"] < appends[0]["index"] <= report["log"]["last"]
        assert report["log"]["terms"][-1] == report["term"]
    await until(lambda: not replica.observers, "the trace to end")
    await server.stop()
    with pytest.raises(StorageError):
        await anext(trace_client.reports(str(path)))


@pytest.mark.ci
async def test_a_subscriber_that_does_not_read_gets_a_count_and_holds_nothing_up(members):
    leader = await members.leader()
    async with aclosing(tracing.reports(leader.replica)) as reports:
        await anext(reports)
        for number in range(20):
            await EmbeddedStorage(leader.store).put(b"%d" % number, b"", expected_revision=0)
        messages = (await anext(reports))["messages"]
    appends = [each for each in messages if each["type"] == "AppendRequest"]
    assert len(appends) == 2
    assert max(each["entries"] for each in appends) >= 20
