import pytest

from podling.kube.control import event_series
from podling.kube.control.event_series import SeriesMemory
from podling.kube.objects import names
from podling.kube.objects.meta import Object

POD: Object = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "web", "namespace": "shop", "uid": "u1", "resourceVersion": "5"},
}


def count(memory: SeriesMemory, message: str, now: float = 1.0, pod: Object = POD) -> int:
    what = event_series.happening("kubelet", pod, "Warning", "BackOff", message, "")
    return memory.count(what, now).count


def test_the_same_thing_is_counted_and_another_is_not() -> None:
    memory = SeriesMemory(10)
    assert [count(memory, "a"), count(memory, "a"), count(memory, "b")] == [1, 2, 1]


def test_a_newer_revision_of_the_object_is_the_same_object() -> None:
    memory = SeriesMemory(10)
    count(memory, "a")
    newer = {**POD, "metadata": {**POD["metadata"], "resourceVersion": "6"}}
    assert count(memory, "a", pod=newer) == 2
    other = {**POD, "metadata": {**POD["metadata"], "uid": "u2"}}
    assert count(memory, "a", pod=other) == 1


def test_a_series_is_forgotten_once_its_event_has_expired() -> None:
    memory = SeriesMemory(10)
    assert [count(memory, "a", now) for now in (1, 3500, 7000, 11000)] == [1, 2, 3, 1]


def test_what_was_longest_unused_is_forgotten() -> None:
    memory = SeriesMemory(2)
    pods = [{**POD, "metadata": {"name": name}} for name in "abacab"]
    assert [count(memory, "x", pod=pod) for pod in pods] == [1, 1, 2, 1, 3, 1]


def test_many_similar_events_are_combined_until_there_is_a_pause() -> None:
    memory = SeriesMemory(10)
    assert [count(memory, str(number)) for number in range(12)] == [1] * 10 + [2, 3]
    assert count(memory, "later", now=1000.0) == 1


def test_after_a_burst_events_are_counted_but_written_every_five_minutes() -> None:
    memory = SeriesMemory(10)
    what = event_series.happening("kubelet", POD, "Warning", "BackOff", "again", "")
    written = [now for now in range(0, 700, 7) if not memory.count(what, now).throttled]
    assert written == [*range(0, 25 * 7, 7), 301, 602]
    assert memory.count(what, 700).count == 101


def test_names_differ_even_if_the_clock_stands_still() -> None:
    memory = SeriesMemory(10)
    found = {
        memory.count(event_series.happening("kubelet", POD, "Normal", "R", str(n), ""), 1.0).name
        for n in range(5)
    }
    assert len(found) == 5
    assert all(name.startswith("web.") for name in found)


@pytest.mark.parametrize("name", ["x" * 253, "x" * 235 + "-" + "x" * 17])
def test_an_object_with_a_long_name_has_events_too(name: str) -> None:
    pod = {**POD, "metadata": {"name": name}}
    what = event_series.happening("kubelet", pod, "Normal", "R", "m", "")
    found = SeriesMemory(1).count(what, 1.8e9).name
    assert names.dns_subdomain_errors(found) == []
    assert found.startswith("x" * 230)


def test_an_event_says_what_happened_to_whom_when_and_how_often() -> None:
    memory = SeriesMemory(10)
    what = event_series.happening(
        "kubelet", POD, "Warning", "BackOff", "again", "spec.containers{main}"
    )
    memory.count(what, 1.0)
    event = event_series.event_object(memory.count(what, 3.0), "node-1")
    assert event["metadata"]["namespace"] == "shop"
    assert event["involvedObject"] == {
        "kind": "Pod",
        "namespace": "shop",
        "name": "web",
        "uid": "u1",
        "apiVersion": "v1",
        "resourceVersion": "5",
        "fieldPath": "spec.containers{main}",
    }
    assert event["source"] == {"component": "kubelet", "host": "node-1"}
    assert (event["count"], event["firstTimestamp"], event["lastTimestamp"]) == (
        2,
        "1970-01-01T00:00:01Z",
        "1970-01-01T00:00:03Z",
    )


def test_events_on_objects_without_namespace_are_in_the_default_one() -> None:
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}}
    what = event_series.happening("kubelet", node, "Normal", "Ready", "ok", "")
    assert SeriesMemory(1).count(what, 0).namespace == "default"


def test_long_messages_are_cut() -> None:
    what = event_series.happening("kubelet", POD, "Normal", "R", "x" * 5000, "")
    assert len(what.message) == 1024
    assert what.message.endswith("...")
