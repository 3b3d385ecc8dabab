"""Which log a request gets, and which files of logs are removed."""

import asyncio
from contextlib import closing

import pytest

from podling.node.kubelet.cri.runtime_cache import RuntimeCache, Snapshot
from podling.node.kubelet.logs.container_logs import ContainerLogs, LogRequestError
from podling.node.kubelet.logs.file_watch import FileWatch
from podling.node.kubelet.logs.log_directory import LogDirectory
from podling.node.kubelet.logs.log_lines import LogOptions
from podling.node.kubelet.logs.termination_messages import TerminationMessages, end_of_log
from tests.node.kubelet.builders import (
    UID,
    container_spec,
    created,
    exited,
    pod,
    running,
    runtime,
    sandbox,
)
from tests.node.kubelet.virtual_node import now
from tests.virtual_time import in_virtual_time

WAITING = '400 container "app" in pod "web" is waiting to start: '
NO_PREVIOUS = '400 previous terminated container "app" in pod "web" not found'


def logs_of(*containers, reason: str = "") -> tuple[ContainerLogs, RuntimeCache]:
    statuses = [{"name": "other", "state": {"waiting": {"reason": "Other"}}}]
    statuses += [{"name": "app", "state": {"waiting": {"reason": reason}} if reason else {}}]
    pods, cache = {("default", "web"): pod(containerStatuses=statuses)}, RuntimeCache()
    if containers:
        cache.apply(Snapshot(UID, "default", "web", sandbox(), containers, 1))
    return ContainerLogs(lambda *key: pods.get(key), cache, lambda: 100.0), cache


def find(logs, name="web", container="app", previous=False) -> str:
    try:
        found = logs.find("default", name, container, previous=previous)
    except LogRequestError as error:
        return f"{error.status} {error}"
    assert found.uid == UID
    return found.container.id


@pytest.mark.parametrize(
    ("containers", "reason", "current", "previous"),
    [
        ([], "", f"{WAITING}ContainerCreating", NO_PREVIOUS),
        ([created()], "RunContainerError", f"{WAITING}RunContainerError", NO_PREVIOUS),
        ([running()], "ContainerCreating", "app-0", NO_PREVIOUS),
        ([exited()], "", "app-0", NO_PREVIOUS),
        ([exited(), created("app", 1)], "", "app-0", "app-0"),
        ([exited(), running("app", 1)], "", "app-1", "app-0"),
        ([exited(), exited("app", 1)], "CrashLoopBackOff", "app-1", "app-1"),
    ],
)
def test_the_current_and_the_previous_log(containers, reason, current, previous) -> None:
    logs, _ = logs_of(*containers, reason=reason)
    assert (find(logs), find(logs, previous=True)) == (current, previous)
    assert find(logs, "o") == '404 pod "o" does not exist on this node'
    assert find(logs, container="o") == '404 container "o" not found in pod "web"'


def test_each_option_is_parsed() -> None:
    parse = logs_of()[0].options
    for name in ("follow", "timestamps", "previous"):
        assert parse({name: "false"}) == LogOptions()
        for text in ("1", "t", "T", "true", "True", "TRUE"):
            assert parse({name: text}) == LogOptions(**{name: True})
    assert parse({"tailLines": "0", "limitBytes": "2", "sinceSeconds": "3"}) == LogOptions(
        tail_lines=0, limit_bytes=2, since=97
    )
    assert parse({"sinceTime": "1970-01-01T00:00:05Z"}) == LogOptions(since=5)
    with pytest.raises(LogRequestError, match="tailLines must not be negative") as caught:
        parse({"tailLines": "-1"})
    assert caught.value.status == 400


async def test_a_follower_is_woken_by_the_end_although_another_has_left(tmp_path) -> None:
    (tmp_path / "log").write_text("T stdout F a\nT stderr F\n")
    logs, cache = logs_of(running(log_path=str(tmp_path / "log")))
    log = logs.find("default", "web", "app", previous=False)
    first, second = (logs.read(log, LogOptions(follow=True)) for _ in range(2))
    assert await anext(first) == b"a\n\n"
    assert [text async for text in logs.read(log, LogOptions(tail_lines=1))] == [b"\n"]
    cache.remove("sandbox-0")
    logs.runtime_changed(UID)
    async with asyncio.timeout(60):
        assert [text for each in (first, second) async for text in each] == [b"a\n\n"]


@in_virtual_time
async def test_a_directory_that_cannot_be_watched_is_polled_until_the_watch_closes(
    tmp_path,
) -> None:
    times = []
    with closing(FileWatch(tmp_path / "missing", lambda: times.append(now()), 2)):
        await asyncio.sleep(5)
    await asyncio.sleep(5)
    assert times == [0, 2, 4]


def test_a_log_is_removed_with_its_rotated_files_and_its_link(tmp_path) -> None:
    directory, pods = LogDirectory(tmp_path), [pod(name=name, uid=name * 2) for name in "abc"]
    for each in pods:
        directory.make(each, "app")
        for name in ("1.log", "1.log.old", "10.log"):
            (directory.of(each) / "app" / name).touch()
            directory.link(each, "app", name.partition(".")[0], f"app/{name}")

    def counts() -> list[int]:
        return [len(list(tmp_path.glob(pattern))) for pattern in ("pods/*/*/*", "containers/*")]

    directory.remove(directory.of(pods[0]) / "app/1.log")
    assert counts() == [7, 5]
    directory.remove_pod(pods[1])
    assert counts() == [4, 3]
    directory.keep({"aa"})
    assert counts() == [1, 1]


def test_termination_messages_have_the_documented_limits(tmp_path) -> None:
    log = tmp_path / "log"
    assert end_of_log(log) == b""
    log.write_bytes(b"T stdout F x\n" * 99)
    assert end_of_log(log) == b"x\n" * 80
    log.write_bytes(b"T stdout P lost\xff" + b"x" * 2047 + b"\n")
    specs = [
        container_spec(name, terminationMessagePolicy="FallbackToLogsOnError")
        for name in "abcdefghijkl"
    ]
    ended = runtime(exited("a", 0, 1, log_path=str(log)), exited("b", 0, 1, message="own"))
    found = TerminationMessages(tmp_path).add_to(pod(containers=specs), ended)
    assert [found.newest(name).message for name in "ab"] == ["\ufffd" + "x" * 1023, "own"]
