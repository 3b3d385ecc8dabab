from dataclasses import replace
from itertools import product

from podling.node.kubelet.cri.runtime_cache import REMEMBERED, RuntimeCache, Snapshot
from podling.node.kubelet.planning.runtime_status import Container, ContainerState, PodRuntime
from tests.node.kubelet.builders import created, exited, running, runtime, sandbox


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


def test_of_two_events_the_later_state_wins_and_otherwise_the_later_time() -> None:
    steps = [created(), running(), exited()]
    unknown = replace(running(), state=ContainerState.UNKNOWN)
    for old, new, time in product([*steps, unknown], [*steps, unknown, exited("b")], (4, 5, 6)):
        cache = RuntimeCache()
        marked = replace(new, message="new")
        cache.apply(snapshot(5, old, running("same")))
        is_ordered = old != new and old in steps and new in steps
        wins = steps.index(new) > steps.index(old) if is_ordered else time >= 5
        assert cache.apply(snapshot(time, marked, running("same"))) == wins, (old, new, time)
        assert cache.containers() == [marked if wins else old, running("same")]


def test_a_stopped_sandbox_never_becomes_ready_again() -> None:
    cache = RuntimeCache()
    stopped = sandbox(ready=False)
    cache.apply(snapshot(5))
    assert cache.apply(replace(snapshot(4), sandbox=stopped))
    assert not cache.apply(snapshot(6))
    assert not cache.apply(replace(snapshot(3, exited()), sandbox=stopped))
    assert cache.pod("uid") == PodRuntime("uid", "default", "web", (stopped,), ())


def test_a_list_names_only_the_pods_that_it_changed() -> None:
    cache = RuntimeCache()
    a, b, c = (replace(snapshot(5, attempt=n), uid=uid) for n, uid in enumerate("abc"))
    assert cache.replace([a, b, c], 0) == {"a", "b", "c"}
    changed = replace(b, containers=(running(),), taken_at=1)
    assert cache.replace([a, changed], cache.version) == {"b", "c"}
    assert (cache.uids(), cache.pod("c")) == (["a", "b"], None)


def test_only_the_latest_removals_are_remembered() -> None:
    cache = RuntimeCache()
    for number in range(REMEMBERED + 1):
        cache.remove(f"sandbox-{number}")
    assert [cache.apply(snapshot(1, attempt=number)) for number in (0, 1)] == [True, False]


def test_only_the_attempt_that_waits_for_its_hook_is_withheld() -> None:
    others = exited(), running("other", 1)
    cache = RuntimeCache()
    whole = runtime(running("app", 1), *others)
    assert cache.shown(whole) == whole
    cache.withheld[whole.uid] = {("app", 1)}
    assert cache.shown(whole) == runtime(*others)
