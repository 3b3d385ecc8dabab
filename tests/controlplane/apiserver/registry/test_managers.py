"""Which fields of a stored object have managers: those of its writers, not what the server adds."""

import pytest

from podling.kube import kinds
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from podling.kube.patches import field_sets, manager_entries
from tests.controlplane.apiserver.api import PODS, Api
from tests.controlplane.apiserver.custom_resources import definitions
from tests.controlplane.apiserver.smallest import smallest
from tests.manifests import pod


def owned(obj: Object) -> dict[str, set[str]]:
    """Manager, or `MANAGER/SUBRESOURCE` -> the paths it owns."""
    return {
        "/".join(filter(None, (entry["manager"], entry.get("subresource")))): set(
            field_sets.paths(entry["fieldsV1"])
        )
        for entry in manager_entries.of(obj)
    }


@pytest.mark.parametrize(
    ("kind", "added"),
    [
        (kinds.POD, {".spec.priority", ".spec.preemptionPolicy", ".spec.tolerations"}),
        (kinds.SERVICE, {".spec.clusterIP", ".spec.ipFamilies", ".spec.ipFamilyPolicy"}),
        (kinds.NAMESPACE, {".spec.finalizers"}),
    ],
)
async def test_what_admission_and_the_strategy_add_has_no_manager(
    api: Api, kind: Kind, added: set[str]
) -> None:
    made = await api.create(f"{kind.path('default')}?fieldManager=me", smallest(kind))
    for path in added:
        assert path.rpartition(".")[2] in made["spec"], made
    assert not owned(made)["me"] & added
    url = f"{kind.path('default', made['metadata']['name'])}?fieldManager=other"
    changed = (await api.patch(url, {"metadata": {"annotations": {"a": "b"}}})).json
    assert owned(changed)["other"] == {".metadata.annotations", ".metadata.annotations.a"}
    assert owned(changed)["me"] == owned(made)["me"]


async def test_a_binding_has_no_manager(api: Api) -> None:
    made = await api.create(f"{PODS}?fieldManager=me", pod("a"))
    await api.post(f"{PODS}/a/binding?fieldManager=scheduler", {"target": {"name": "node-1"}})
    bound = (await api.get(f"{PODS}/a")).json
    assert bound["spec"]["nodeName"] == "node-1"
    assert owned(bound) == owned(made)


@pytest.mark.parametrize("kind", [kinds.POD, kinds.DEPLOYMENT, kinds.NODE], ids=str)
async def test_who_applies_a_status_owns_it(api: Api, kind: Kind) -> None:
    await api.create(kind.path("default"), smallest(kind))
    condition = {"type": "Tried", "status": "True", "reason": "Because"}
    applied = {
        "apiVersion": kind.api_version,
        "kind": kind.kind,
        "metadata": {"annotations": {"a": "b"}},
        "status": {"conditions": [condition]},
    }
    done = await api.apply(kind.path("default", "a", "status"), applied, "me")
    assert done.status == 200, done.body
    assert '.status.conditions[type="Tried"].status' in owned(done.json)["me/status"]
    again = await api.apply(kind.path("default", "a", "status"), applied, "me")
    assert again.json == done.json


async def test_a_change_that_the_server_undoes_is_none(api: Api) -> None:
    made = await api.create(kinds.DEPLOYMENT.path("default"), smallest(kinds.DEPLOYMENT))
    url = kinds.DEPLOYMENT.path("default", "a")
    sent = {**made, "status": {"replicas": 7}}
    assert (await api.put(url, sent)).json == made


async def test_the_servers_own_objects_are_its_own(api: Api) -> None:
    first = (await api.get(kinds.NAMESPACE.path("", "kube-system"))).json
    assert set(owned(first)) == {"kube-apiserver"}


async def test_a_manager_owns_fields_in_the_version_that_it_wrote(api: Api) -> None:
    v1, v2 = (
        f"/apis/autoscaling/{version}/namespaces/default/horizontalpodautoscalers"
        for version in ("v1", "v2")
    )
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"scaleTargetRef": target, "maxReplicas": 3, "targetCPUUtilizationPercentage": 50}
    made = await api.create(f"{v1}?fieldManager=old", {"metadata": {"name": "a"}, "spec": spec})
    assert [entry["apiVersion"] for entry in manager_entries.of(made)] == ["autoscaling/v1"]
    assert ".spec.targetCPUUtilizationPercentage" in owned(made)["old"]

    metrics = (await api.get(f"{v2}/a")).json["spec"]["metrics"]
    metrics[0]["resource"]["target"]["averageUtilization"] = 60
    applied = {"spec": {"metrics": metrics}}
    refused = await api.ask(
        "PATCH", f"{v2}/a?fieldManager=new", applied, content_type="application/apply-patch+yaml"
    )
    assert refused.json["message"].endswith(
        '"old" using autoscaling/v1: .spec.targetCPUUtilizationPercentage'
    )
    changed = (await api.patch(f"{v2}/a?fieldManager=new", applied)).json
    assert owned(changed)["new"] == {".spec.metrics"}
    assert owned(made)["old"] - owned(changed)["old"] == {".spec.targetCPUUtilizationPercentage"}


async def test_each_version_of_a_custom_kind_has_an_entry_of_its_own(api: Api) -> None:
    versions = definitions.version("v1"), definitions.version("v2", storage=False)
    await definitions.define(api, definitions.definition(*versions))
    await api.create(f"{definitions.CRONTABS}?fieldManager=me", definitions.crontab())
    url = f"{definitions.CRONTABS.replace('/v1/', '/v2/')}/a?fieldManager=me"
    changed = (await api.patch(url, {"spec": {"replicas": 2}})).json
    first, second = manager_entries.of(changed)
    assert first["apiVersion"] == "stable.example.com/v1"
    assert second["apiVersion"] == "stable.example.com/v2"
    assert second["fieldsV1"] == {"f:spec": {"f:replicas": {}}}
    assert (await api.put(url, changed)).json == changed
