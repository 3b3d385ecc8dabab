"""StorageVersionMigration: the request to rewrite the stored objects of a resource."""

import pytest

from podling.tools.conformance.client import Client, Json
from podling.tools.conformance.operations import check_operations


def labelled(word: str) -> Json:
    return {
        "metadata": {"labels": {"test.storagemigration.example.com": word}}
    }  # the spec can't be changed


def failed(word: str) -> Json:
    """Return a status patch that sets the Failed condition, which cannot be undone.

    A controller may set the same condition, because the resource `foos` does not exist.
    """
    condition = {"type": "Failed", "status": "True", "reason": "Test", "message": word}
    return {"status": {"conditions": [{**condition, "lastTransitionTime": "2026-01-01T00:00:00Z"}]}}


@pytest.mark.upstream(
    "[sig-api-machinery] StorageVersionMigration CRUD Tests storagemigration.k8s.io/v1 StorageVersionMigration [Conformance]",
    needs="A",
)
def test_operations(kube: Client) -> None:
    body = {"spec": {"resource": {"group": "", "resource": "foo"}}}
    path = "/apis/storagemigration.k8s.io/v1/storageversionmigrations"
    check_operations(kube, path, body, change=labelled, status=failed)
