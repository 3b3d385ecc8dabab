"""What a queue such as Kueue may change in a Job before it lets it run."""

import pytest

from tests import manifests

JOBS = "/apis/batch/v1/namespaces/default/jobs"
CHANGES = {
    "resources": {"containers": [{"name": "main", "resources": {"requests": {"cpu": "2"}}}]},
    "node selector": {"nodeSelector": {"pool": "spot"}},
    "tolerations": {"tolerations": [{"operator": "Exists"}]},
    "gates": {"schedulingGates": [{"name": "example.com/queue"}]},
    "image": {"containers": [{"name": "main", "image": "other"}]},
}


@pytest.mark.parametrize("suspend", [True, False])
@pytest.mark.parametrize("change", CHANGES)
async def test_only_a_suspended_job_may_change_where_and_how_large_it_runs(api, change, suspend):
    pod = manifests.pod("a", container_name="main")["spec"] | {"restartPolicy": "Never"}
    spec = {"suspend": suspend, "template": {"spec": pod}}
    await api.create(JOBS, {"metadata": {"name": "a"}, "spec": spec})
    patch = {"spec": {"template": {"spec": CHANGES[change]}}}
    reply = await api.patch(f"{JOBS}/a", patch, "strategic-merge-patch")
    assert reply.status == (200 if suspend and change != "image" else 422), reply.json
