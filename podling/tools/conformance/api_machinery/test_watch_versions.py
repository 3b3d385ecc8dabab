"""Watches: several at once, and starting from a past resourceVersion."""

import pytest

from podling.tools.conformance.client import Client, Json


def changes(events: list[Json]) -> list[tuple[str, str, str | None]]:
    """Return the type, the ConfigMap name and the `step` value of each event."""
    return [
        (
            event["type"],
            event["object"]["metadata"]["name"],
            event["object"].get("data", {}).get("step"),
        )
        for event in events
    ]


@pytest.mark.upstream(
    "[sig-api-machinery] Watchers should be able to restart watching from the last resource version observed by the previous watch [Conformance]",
    needs="A",
)
def test_a_watch_goes_on_where_another_ended(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    with kube.watch(path, fieldSelector="metadata.name=a") as events:
        kube.create(path, {"metadata": {"name": "a"}})
        kube.patch(f"{path}/a", {"data": {"step": "1"}})
        seen = [next(events) for _ in range(2)]
    assert changes(seen) == [("ADDED", "a", None), ("MODIFIED", "a", "1")]
    kube.patch(f"{path}/a", {"data": {"step": "2"}})
    last = seen[-1]["object"]["metadata"]["resourceVersion"]
    with kube.watch(path, fieldSelector="metadata.name=a", resourceVersion=last) as events:
        kube.delete(f"{path}/a")
        assert changes([next(events) for _ in range(2)]) == [
            ("MODIFIED", "a", "2"),
            ("DELETED", "a", "2"),
        ]
