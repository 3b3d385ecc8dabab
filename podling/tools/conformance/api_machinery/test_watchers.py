"""Watches: which changes a client sees, from which resourceVersion, and in which order."""

import contextlib
import threading

import pytest

from podling.tools.conformance.client import Client, Json


def config_map(name: str, **data: str) -> Json:
    return {"metadata": {"name": name, "labels": {"watched": "yes"}}, "data": data}


@pytest.mark.upstream(
    "[sig-api-machinery] Watchers should observe an object deletion if it stops meeting the requirements of the selector [Conformance]",
    needs="A",
)
def test_leaving_the_selector_reads_as_deletion(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    made = kube.create(path, config_map("a", step="1"))
    version = made["metadata"]["resourceVersion"]
    with kube.watch(path, labelSelector="watched=yes", resourceVersion=version) as events:
        kube.patch(f"{path}/a", {"data": {"step": "2"}})
        kube.patch(f"{path}/a", {"metadata": {"labels": {"watched": "no"}}})
        kube.patch(f"{path}/a", {"data": {"step": "3"}})
        kube.patch(f"{path}/a", {"metadata": {"labels": {"watched": "yes"}}})
        kube.delete(f"{path}/a")
        seen = [next(events) for _ in range(4)]
    assert [event["type"] for event in seen] == ["MODIFIED", "DELETED", "ADDED", "DELETED"]
    assert seen[2]["object"]["data"] == {"step": "3"}


@pytest.mark.upstream(
    "[sig-api-machinery] Watchers should receive events on concurrent watches in same order [Conformance]",
    needs="A",
)
def test_every_watch_sees_the_same_order(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    start = kube.get(path)["metadata"]["resourceVersion"]

    def write(writer: int) -> None:
        for turn in range(20):
            kube.create(path, config_map(f"w{writer}-{turn}"))
            kube.patch(f"{path}/w{writer}-{turn}", {"data": {"a": "b"}})
            kube.delete(f"{path}/w{writer}-{turn}")

    writers = [threading.Thread(target=write, args=(number,)) for number in range(3)]
    for thread in writers:
        thread.start()
    for thread in writers:
        thread.join()
    orders = []
    for _ in range(5):
        with kube.watch(path, resourceVersion=start) as events:
            orders.append(
                [next(events)["object"]["metadata"]["resourceVersion"] for _ in range(180)]
            )
    assert orders[0] == sorted(orders[0], key=int)
    assert all(order == orders[0] for order in orders[1:])


@pytest.mark.upstream(
    "[sig-api-machinery] Watchers should be able to start watching from a specific resource version [Conformance]",
    needs="A",
)
def test_a_watch_starts_where_it_is_told_to(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    kube.create(path, config_map("a", step="0"))
    first = kube.patch(f"{path}/a", {"data": {"step": "1"}})
    kube.patch(f"{path}/a", {"data": {"step": "2"}})
    kube.delete(f"{path}/a")
    with kube.watch(path, resourceVersion=first["metadata"]["resourceVersion"]) as events:
        seen = [next(events) for _ in range(2)]
    assert [event["type"] for event in seen] == ["MODIFIED", "DELETED"]
    assert {event["object"]["data"]["step"] for event in seen} == {"2"}


@pytest.mark.upstream(
    "[sig-api-machinery] Watchers should observe add, update, and delete watch notifications on configmaps [Conformance]",
    needs="A",
)
def test_watches_by_label_see_their_own(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    selectors = {"a": "watched=a", "b": "watched=b", "ab": "watched in (a, b)"}
    with contextlib.ExitStack() as watches:
        streams = {
            names: watches.enter_context(kube.watch(path, labelSelector=selector))
            for names, selector in selectors.items()
        }
        for name in "ab":
            kube.create(path, {"metadata": {"name": name, "labels": {"watched": name}}})
            for step in ("1", "2"):
                kube.patch(f"{path}/{name}", {"data": {"step": step}})
            kube.delete(f"{path}/{name}")
        for names, events in streams.items():
            seen = [next(events) for _ in range(4 * len(names))]
            life = ["ADDED", "MODIFIED", "MODIFIED", "DELETED"]
            assert [event["type"] for event in seen] == life * len(names)
            assert [event["object"]["metadata"]["name"] for event in seen[::4]] == list(names)
