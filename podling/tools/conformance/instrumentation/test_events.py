"""Events, in the core API group and in events.k8s.io."""

import pytest

from podling.tools.conformance.client import Client, Json

WHEN, LATER = "2026-01-01T00:00:00.000000Z", "2026-01-01T00:00:09.000000Z"


def core(namespace: str, name: str) -> Json:
    return {
        "metadata": {"name": name, "labels": {"of": namespace}},
        "involvedObject": {"namespace": namespace},
        "reason": "Test",
        "message": "first",
        "type": "Normal",
        "count": 1,
    }


def event(namespace: str, name: str) -> Json:
    return {
        "metadata": {"name": name, "labels": {"of": namespace}},
        "regarding": {"namespace": namespace},
        "eventTime": WHEN,
        "action": "Do",
        "reason": "Test",
        "type": "Normal",
        "note": "first",
        "reportingController": "test-controller",
        "reportingInstance": "test-node",
    }


def check_collection(kube: Client, namespace: str, path: str, *bodies: Json) -> None:
    """Check that the events are listed by their label and deleted by it."""
    mine = {"labelSelector": f"of={namespace}"}
    for body in bodies:
        kube.create(path, body)
    assert kube.names(path, **mine) == [body["metadata"]["name"] for body in bodies]
    kube.delete(path, **mine)
    assert kube.names(path, **mine) == []


def check_series(kube: Client, path: str) -> None:
    """Check that an event's series can be patched and updated without changing anything else."""

    def content() -> Json:
        found = kube.get(path)
        for changing in ("resourceVersion", "managedFields"):
            found["metadata"].pop(changing, None)
        return found

    before = content()
    for count, time, write in ((2, WHEN, "patch"), (100, LATER, "update")):
        series = {"series": {"count": count, "lastObservedTime": time}}
        if write == "patch":
            kube.patch(path, series, "strategic")
        else:
            kube.update(path, {**kube.get(path), **series})
        assert content() == {**before, **series}


@pytest.mark.upstream(
    "[sig-instrumentation] Events should manage the lifecycle of an event [Conformance]", needs="A"
)
def test_core_lifecycle(kube: Client, namespace: str) -> None:
    path, mine = f"/api/v1/namespaces/{namespace}/events", {"labelSelector": f"of={namespace}"}
    kube.create(path, core(namespace, "a"))
    assert kube.names("/api/v1/events", **mine) == ["a"]
    kube.patch(f"{path}/a", {"message": "second"}, "strategic")
    assert kube.get(f"{path}/a")["message"] == "second"
    check_series(kube, f"{path}/a")
    kube.delete(f"{path}/a")
    assert kube.names("/api/v1/events", **mine) == []


@pytest.mark.upstream(
    "[sig-instrumentation] Events API should delete a collection of events [Conformance]", needs="A"
)
def test_collection(kube: Client, namespace: str) -> None:
    bodies = [event(namespace, name) for name in ("a", "b", "c")]
    check_collection(
        kube, namespace, f"/apis/events.k8s.io/v1/namespaces/{namespace}/events", *bodies
    )


@pytest.mark.upstream(
    "[sig-instrumentation] Events API should ensure that an event can be fetched, patched, deleted, and listed [Conformance]",
    needs="A",
)
def test_lifecycle(kube: Client, namespace: str) -> None:
    api, mine = "/apis/events.k8s.io/v1", {"labelSelector": f"of={namespace}"}
    path = f"{api}/namespaces/{namespace}/events"
    kube.create(path, event(namespace, "a"))
    assert kube.names(f"{api}/events", **mine) == kube.names(path, **mine) == ["a"]
    assert kube.names(path, fieldSelector="reportingController=test-controller") == ["a"]
    assert kube.names(
        f"/api/v1/namespaces/{namespace}/events", fieldSelector="source=test-controller"
    ) == ["a"]
    check_series(kube, f"{path}/a")
    kube.delete(f"{path}/a")
    assert kube.names(f"{api}/events", **mine) == kube.names(path, **mine) == []


@pytest.mark.upstream(
    "[sig-instrumentation] Events should delete a collection of events [Conformance]", needs="A"
)
def test_core_collection(kube: Client, namespace: str) -> None:
    bodies = [core(namespace, name) for name in ("a", "b", "c")]
    check_collection(kube, namespace, f"/api/v1/namespaces/{namespace}/events", *bodies)
