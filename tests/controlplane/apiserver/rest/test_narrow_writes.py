"""A subresource changes its own fields of a pod, and keeps what others have written."""

import pytest

from tests import manifests
from tests.controlplane.apiserver.api import PODS
from tests.twin.sides import unequal

GATE = {"type": "example.com/gate", "status": "True"}
NAMED = {"metadata": {"name": "web"}}
WRITES = {
    "binding": (NAMED | {"target": {"name": "node-1"}}, {"spec.nodeName"}),
    "eviction": (NAMED | {"apiVersion": "policy/v1", "kind": "Eviction"}, set()),
}


@pytest.mark.parametrize("subresource", WRITES)
async def test_the_rest_of_the_spec_and_the_status_stays(api, subresource):
    body, own_fields = WRITES[subresource]
    pod = manifests.pod("web")
    pod["metadata"]["finalizers"] = ["example.com/hold"]
    await api.create(PODS, pod)
    status = {"phase": "Running", "message": "fine", "conditions": [GATE]}
    before = (await api.patch(f"{PODS}/web/status", {"status": status})).json

    assert (await api.post(f"{PODS}/web/{subresource}", body)).status == 201

    after = (await api.get(f"{PODS}/web")).json
    changed = {path for path, _, _ in unequal(before, after) if not path.startswith("metadata")}
    assert changed == {"status.conditions", *own_fields}
    assert before["status"]["conditions"][0] in after["status"]["conditions"]
