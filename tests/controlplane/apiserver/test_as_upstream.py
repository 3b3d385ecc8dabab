"""Small behaviors in which programs can tell API servers apart. The values are kube-apiserver's."""

import pytest

from podling.kube import kinds
from podling.kube.objects.pod_defaults import pull_policy
from tests.controlplane.apiserver.api import CONFIG_MAPS, config_map
from tests.controlplane.apiserver.custom_resources.definitions import (
    CRONTABS,
    crontab,
    define,
    definition,
    version,
)
from tests.controlplane.apiserver.smallest import smallest


async def test_fields_that_go_always_writes_are_there(api):
    def create(kind, **fields):
        return api.create(kind.path("default"), smallest(kind) | fields)

    assert (await create(kinds.ROLE, rules=[]))["rules"] is None
    assert (await create(kinds.POD_DISRUPTION_BUDGET))["spec"] == {}
    assert (await create(kinds.STATEFUL_SET))["spec"]["serviceName"] == ""
    assert (await create(kinds.HORIZONTAL_POD_AUTOSCALER))["status"]["currentMetrics"] is None


async def test_an_applied_null_conflicts_with_the_value_of_another_manager(api):
    path, given = kinds.DEPLOYMENT.path("default", "a"), smallest(kinds.DEPLOYMENT)
    await api.apply(path, given | {"spec": given["spec"] | {"replicas": 3}}, "first")
    null = given | {"spec": given["spec"] | {"replicas": None}}
    content_type = "application/apply-patch+yaml"
    refused = await api.ask("PATCH", f"{path}?fieldManager=b", null, content_type=content_type)
    assert refused.status == 409
    assert (await api.apply(path, null)).json["spec"]["replicas"] == 1


async def test_an_applied_null_in_a_custom_resource_is_validated(api):
    await define(api)
    reply = await api.apply(f"{CRONTABS}/a", crontab(replicas=None))
    assert (reply.status, "must be of type integer" in reply.json["message"]) == (422, True)
    assert "replicas" not in (await api.create(CRONTABS, crontab(replicas=None)))["spec"]


async def test_only_a_dry_run_may_create_with_a_resource_version(api):
    body = config_map("a", resourceVersion="5")
    assert (await api.post(f"{CONFIG_MAPS}?dryRun=All", body)).status == 201
    assert (await api.post(CONFIG_MAPS, body)).status == 400


async def test_component_statuses_cannot_be_watched_and_are_deprecated(api):
    resources = (await api.get("/api/v1")).json["resources"]
    verbs = {each["name"]: each["verbs"] for each in resources}
    assert verbs["componentstatuses"] == ["get", "list"]
    for plural in ("componentstatuses", "endpoints"):
        assert "is deprecated in v1." in (await api.get(f"/api/v1/{plural}")).headers["Warning"]


async def test_the_class_annotation_of_a_claim_is_immutable(api):
    kind = kinds.PERSISTENT_VOLUME_CLAIM
    await api.create(kind.path("default"), smallest(kind))
    change = {"metadata": {"annotations": {"volume.beta.kubernetes.io/storage-class": "b"}}}
    assert (await api.patch(kind.path("default", "a"), change)).status == 422


async def test_an_empty_list_of_scaling_policies_is_invalid(api):
    kind = kinds.HORIZONTAL_POD_AUTOSCALER
    given = smallest(kind)
    given["spec"]["behavior"] = {"scaleDown": {"policies": []}}
    assert (await api.post(kind.path("default"), given)).status == 422


async def test_a_job_without_labels_gets_all_those_of_its_pods(api):
    given = smallest(kinds.JOB)
    given["spec"]["template"]["metadata"] = {"labels": {"a": "b"}}
    labels = (await api.create(kinds.JOB.path("default"), given))["metadata"]["labels"]
    assert (labels["a"], labels["job-name"]) == ("b", "a")


@pytest.mark.parametrize(
    ("image", "policy"), [("My-Image", "IfNotPresent"), ("Host:5000/a", "Always"), ("a", "Always")]
)
def test_an_invalid_image_has_no_tag(image, policy):
    assert pull_policy(image) == policy


async def test_a_data_source_of_no_known_kind_is_dropped_from_a_claim(api):
    kind = kinds.PERSISTENT_VOLUME_CLAIM
    given = smallest(kind)
    given["spec"]["dataSource"] = {}
    assert "dataSource" not in (await api.create(kind.path("default"), given))["spec"]
    given["spec"]["dataSource"] = {"kind": "PersistentVolumeClaim"}
    reply = await api.post(kind.path("default"), given | {"metadata": {"name": "b"}})
    assert "spec.dataSource.name: Required value" in reply.json["message"]


async def test_a_resource_backend_of_an_ingress_needs_its_kind_and_name(api):
    given = smallest(kinds.INGRESS) | {"spec": {"defaultBackend": {"resource": {}}}}
    causes = (await api.post(kinds.INGRESS.path("default"), given)).json["details"]["causes"]
    assert {each["field"].rpartition(".")[2] for each in causes} == {"kind", "name"}


async def test_an_applied_null_leaves_an_owned_probe_without_its_handler(api):
    path, given = kinds.DEPLOYMENT.path("default", "a"), smallest(kinds.DEPLOYMENT)
    (container,) = given["spec"]["template"]["spec"]["containers"]
    container["readinessProbe"] = {"httpGet": {"port": 80}}
    assert (await api.apply(path, given)).status == 201
    container["readinessProbe"] = None
    reply = await api.apply(path, given)
    assert (reply.status, "must specify a handler type" in reply.json["message"]) == (422, True)


async def test_a_negative_grace_period_in_a_template_is_stored_with_a_warning(api):
    given = smallest(kinds.DEPLOYMENT)
    given["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = -1
    reply = await api.post(kinds.DEPLOYMENT.path("default"), given)
    assert reply.status == 201
    assert reply.json["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] == -1
    assert "negative values are invalid and will be treated as 1" in reply.headers["Warning"]


async def test_a_map_of_a_custom_resource_that_its_owner_empties_becomes_null(api):
    spec = {"type": "object", "additionalProperties": {"type": "string"}}
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}
    await define(api, definition(version(schema=schema, subresources={})))
    path, given = f"{CRONTABS}/a", crontab(k="v")
    given["metadata"] |= {"labels": {"k": "v"}, "annotations": {"k": "v"}}
    assert (await api.apply(path, given)).status == 201
    reply = await api.apply(path, given | {"spec": {}})
    assert (reply.status, "must be of type object" in reply.json["message"]) == (422, True)
    given["metadata"] |= {"labels": {}, "annotations": {}}
    reply = await api.apply(path, given)
    assert reply.status == 200
    assert not {"labels", "annotations"} & reply.json["metadata"].keys()


async def test_a_struct_of_a_built_in_kind_that_its_owner_empties_is_dropped(api):
    path, given = kinds.DEPLOYMENT.path("default", "a"), smallest(kinds.DEPLOYMENT)
    (container,) = given["spec"]["template"]["spec"]["containers"]
    container["env"] = [{"name": "E", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}]
    assert (await api.apply(path, given)).status == 201
    container["env"] = [{"name": "E", "valueFrom": {}, "value": "x"}]
    (stored,) = (await api.apply(path, given)).json["spec"]["template"]["spec"]["containers"]
    assert stored["env"] == [{"name": "E", "value": "x"}]
