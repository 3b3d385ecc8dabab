"""Checks of what every stable resource must support: all verbs, all patch types, and its status."""

import re
import uuid
from collections.abc import Callable, Iterator
from typing import Any

from podling.tools.conformance.client import Client, Json, eventually


def check_operations(
    kube: Client,
    collection: str,
    body: Json,
    change: Callable[[str], Json],
    status: Callable[[str], Json] | None = None,
) -> None:
    """Run an object of `collection` through every API operation.

    `change` returns a merge patch that puts a word into the object, such as `{"metadata":
    {"labels": {"a": word}}}`. `status` does the same for its status.
    """
    everywhere = re.sub("/namespaces/[^/]+", "", collection)
    group_version, resource = everywhere.rsplit("/", 1)
    assert resource in [one["name"] for one in kube.get(group_version)["resources"]]

    run = uuid.uuid4().hex
    mine = {"labelSelector": f"run={run}"}
    metadata = {**body.get("metadata", {}), "labels": {"run": run}}
    if "name" not in metadata:
        metadata["generateName"] = "conformance-"
    with kube.watch(collection, **mine) as events:
        made = kube.create(collection, {**body, "metadata": metadata}, fieldValidation="Strict")
        path = f"{collection}/{made['metadata']['name']}"
        assert kube.get(path)["metadata"]["uid"] == made["metadata"]["uid"]

        for sub, changed in (("", change), ("/status", status)):
            if changed is None:
                continue
            updated = kube.update_on_conflict(
                path, lambda found, changed=changed: merge(found, changed("put")), sub
            )
            assert contains(updated, changed("put"))
            assert contains(kube.get(path + sub), changed("put"))
            for kind in ("strategic", "merge", "json", "apply"):
                wanted = changed(kind)
                patch: Any = wanted
                options: Json = {}
                if kind == "json":
                    patch = list(additions(wanted))
                if kind == "apply":
                    patch = {field: updated[field] for field in ("apiVersion", "kind")}
                    merge(patch, {"metadata": {"name": made["metadata"]["name"]}})
                    merge(patch, wanted)
                    options = {"fieldManager": "conformance", "force": True}
                assert contains(
                    kube.patch(path + sub, patch, kind, fieldValidation="Strict", **options), wanted
                )

        for listed in (collection, everywhere):
            assert [one["metadata"]["uid"] for one in kube.get(listed, **mine)["items"]] == [
                made["metadata"]["uid"]
            ]
        kube.delete(collection, **mine)
        eventually(lambda: not kube.exists(path), f"{path} is gone")

        seen = [next(events)]
        while seen[-1]["type"] != "DELETED":
            seen.append(next(events))
    assert {event["object"]["metadata"]["uid"] for event in seen} == {made["metadata"]["uid"]}
    types = [event["type"] for event in seen]
    assert types == ["ADDED", *["MODIFIED"] * (len(seen) - 2), "DELETED"]
    assert len(types) >= 2 + 5 * (2 if status else 1)
    versions = [int(event["object"]["metadata"]["resourceVersion"]) for event in seen]
    assert versions == sorted(versions)


def labelled(word: str) -> Json:
    return {"metadata": {"labels": {"word": word}}}


def merge(found: Json, change: Json) -> None:
    """Apply a merge patch to `found` locally, in place."""
    for key, value in change.items():
        if isinstance(value, dict):
            merge(found.setdefault(key, {}), value)
        else:
            found[key] = value


def additions(change: Json, at: str = "") -> Iterator[Json]:
    """Convert a merge patch into JSON patch operations."""
    for key, value in change.items():
        pointer = f"{at}/{key.replace('~', '~0').replace('/', '~1')}"
        if isinstance(value, dict):
            yield from additions(value, pointer)
        else:
            yield {"op": "add", "path": pointer, "value": value}


def contains(found: object, wanted: object) -> bool:
    """Return whether `found` recursively contains everything in `wanted`. It may contain more."""
    if isinstance(wanted, dict):
        return isinstance(found, dict) and all(
            contains(found.get(key), value) for key, value in wanted.items()
        )
    if isinstance(wanted, list):
        return isinstance(found, list) and all(
            any(contains(one, value) for one in found) for value in wanted
        )
    return found == wanted
