from dataclasses import replace

from podling.node.kubelet.cri.runtime_cache import RuntimeCache, Snapshot
from podling.node.kubelet.planning.runtime_status import Container
from tests.node.kubelet.builders import exited, running, sandbox


def snapshot(taken_at: int, *containers: Container, attempt: int = 0) -> Snapshot:
    return Snapshot("uid", "default", "web", sandbox(attempt), containers, taken_at)


def test_an_older_snapshot_never_replaces_a_newer_one() -> None:
    cache = RuntimeCache()
    assert cache.apply(snapshot(2, exited()))
    assert not cache.apply(snapshot(1, running()))
    pod = cache.pod("uid")
    assert pod is not None
    assert not pod.running


def test_what_says_nothing_new_is_not_news() -> None:
    cache = RuntimeCache()
    with_user = replace(running(), user={"linux": {"uid": 7}})
    cache.apply(snapshot(1, with_user))
    assert not cache.apply(snapshot(2, with_user))
    assert cache.apply(snapshot(3, exited()))


def test_sandboxes_and_containers_come_newest_first() -> None:
    cache = RuntimeCache()
    cache.apply(snapshot(1, exited(attempt=0), running(attempt=1)))
    cache.apply(snapshot(2, attempt=1))
    pod = cache.pod("uid")
    assert pod is not None
    assert [each.attempt for each in pod.sandboxes] == [1, 0]
    assert [each.attempt for each in pod.containers] == [1, 0]


def test_late_news_of_a_removed_sandbox_is_ignored() -> None:
    cache = RuntimeCache()
    cache.apply(snapshot(1))
    assert cache.remove("sandbox-0") == "uid"
    assert cache.remove("sandbox-0") is None
    assert not cache.apply(snapshot(5))
    assert cache.uids() == []


def test_a_list_removes_what_it_lacks_but_not_what_is_newer() -> None:
    cache = RuntimeCache()
    cache.apply(snapshot(1))
    began = cache.version
    cache.apply(snapshot(20, attempt=1))
    assert cache.replace([], listed_at=began) == {"uid"}
    pod = cache.pod("uid")
    assert pod is not None
    assert [each.attempt for each in pod.sandboxes] == [1]


def test_the_end_of_a_container_counts_although_the_clock_was_set_back() -> None:
    cache = RuntimeCache()
    cache.apply(snapshot(100, running()))
    assert cache.apply(snapshot(90, exited()))
    assert not cache.apply(snapshot(101, running()))


def test_a_response_counts_whatever_its_timestamp_unless_news_came_during_the_call() -> None:
    cache = RuntimeCache()
    cache.apply(snapshot(100, exited()))
    began = cache.version
    assert cache.apply(snapshot(90, exited(), running(attempt=1)), began)
    assert not cache.apply(snapshot(89, exited()), began)
