from podling.kube import kinds
from podling.kube.objects import timestamps
from tests.controlplane.apiserver.api import NOW, Api

COMPONENTS = kinds.COMPONENT_STATUS.path()


async def test_a_component_is_well_while_its_leader_is_heard(api: Api) -> None:
    for name, silent in (("kube-scheduler", 1), ("kube-controller-manager", 60)):
        spec = {
            "holderIdentity": "a",
            "leaseDurationSeconds": 15,
            "renewTime": timestamps.format_micro_time(NOW - silent),
        }
        lease = {"metadata": {"name": name}, "spec": spec}
        await api.create(kinds.LEASE.path("kube-system"), lease)
    await api.reached()
    listed = (await api.get(COMPONENTS)).json
    assert listed["kind"] == "ComponentStatusList"
    assert {
        each["metadata"]["name"]: each["conditions"][0]["status"] for each in listed["items"]
    } == {"scheduler": "True", "controller-manager": "False", "etcd-0": "True"}
    assert (await api.get(f"{COMPONENTS}/scheduler")).json["kind"] == "ComponentStatus"
    assert (await api.get(f"{COMPONENTS}/other")).status == 404
    table = (await api.get(COMPONENTS, accept="application/json;as=Table;v=v1;g=meta.k8s.io")).json
    assert [row["cells"][:2] for row in table["rows"]] == [
        ["controller-manager", "Unhealthy"], ["scheduler", "Healthy"], ["etcd-0", "Healthy"],
    ]  # fmt: skip
