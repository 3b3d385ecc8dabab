"""What an earlier release has stored stays writable, and keeps its generation and its pods."""

import copy

import orjson
import pytest

from podling.controlplane.controllers.apps import history
from podling.kube import kinds
from podling.kube.deployments import revisions
from tests.controlplane.apiserver.strategies.trying import created

LABEL = {"metadata": {"labels": {"new": "label"}}}
MAIN = {"name": "a", "image": "a:1"}
LIMIT = {"name": "A", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}}
OLD_SPECS = {
    "without a default": {"containers": [MAIN | {"env": [LIMIT]}]},
    "without a zero value": {"containers": [MAIN], "volumes": [{"name": "v", "projected": {}}]},
    "gated": {"containers": [MAIN], "volumes": [{"name": "v", "emptyDir": {"mode": 448}}]},
    "invalid": {"containers": [MAIN], "activeDeadlineSeconds": -1},
    "empty pointer": {"containers": [MAIN], "runtimeClassName": ""},
    "unknown value": {"containers": [MAIN | {"terminationMessagePolicy": "Other"}]},
}


def deployment(spec):
    template = {"metadata": {"labels": {"a": "a"}}, "spec": copy.deepcopy(spec)}
    return {"spec": {"selector": {"matchLabels": {"a": "a"}}, "template": template}}


async def store(api, kind, obj):
    metadata = {"name": "a", "namespace": "default", "uid": "u", "generation": 1}
    stored = {"kind": kind.kind, "apiVersion": kind.api_version, "metadata": metadata, **obj}
    key = api.core.catalogue.of(kind).storage_key("default", "a")
    await api.storage.put(key, orjson.dumps(stored), expected_revision=0)
    return kind.path("default", "a")


@pytest.mark.parametrize("kind", [kinds.POD, kinds.DEPLOYMENT], ids=lambda kind: kind.kind)
@pytest.mark.parametrize("spec", OLD_SPECS.values(), ids=OLD_SPECS)
async def test_a_write_that_leaves_the_spec_alone_succeeds(api, kind, spec):
    pod = {"spec": spec | {"tolerations": [{"operator": "Exists"}]}}  # Admission adds none.
    path = await store(api, kind, pod if kind == kinds.POD else deployment(spec))
    applied = {"apiVersion": kind.api_version, "kind": kind.kind, **LABEL}
    for reply in (
        await api.put(path, (await api.get(path)).json),
        await api.patch(path, LABEL),
        await api.apply(path, applied),
        await api.patch(f"{path}/status", {"status": {"observedGeneration": 1}}),
    ):
        assert reply.status == 200, reply.json["message"]
        assert reply.json["metadata"]["generation"] == 1
        assert (b'"mode":448' in reply.body) == (spec is OLD_SPECS["gated"])


async def test_only_an_object_that_has_a_gated_field_keeps_it(api):
    path = await store(api, kinds.LEASE, {"spec": {"strategy": "OldestEmulationVersion"}})
    assert "strategy" in (await api.patch(path, LABEL)).json["spec"]
    await api.patch(path, {"spec": {"strategy": None}})
    reply = await api.patch(path, {"spec": {"strategy": "OldestEmulationVersion"}})
    assert reply.json["spec"] == {}


@pytest.mark.parametrize("spec", OLD_SPECS.values(), ids=OLD_SPECS)
async def test_the_controllers_find_the_copies_of_a_template_that_was_written_since(api, spec):
    old = deployment(spec) | {"metadata": {"name": "a"}}
    written = (await api.patch(await store(api, kinds.DEPLOYMENT, deployment(spec)), LABEL)).json
    assert revisions.find_new(written, [old]) is old
    revision = {"data": history.template_patch(old), "revision": 1}
    assert history.plan(written, [revision], "hash").current is revision

    written["spec"]["template"]["spec"]["containers"][0]["image"] = "a:2"
    assert revisions.find_new(written, [old]) is None
    assert history.plan(written, [revision], "hash").create is not None


HEADLESS = {"clusterIP": "None", "selector": {"a": "a"}, "ipFamilyPolicy": "RequireDualStack"}
OLD_OBJECTS = [
    (kinds.SERVICE, {"spec": HEADLESS}),
    (kinds.SERVICE, {"spec.ports.0.appProtocol": "", "spec.internalTrafficPolicy": ""}),
    (kinds.SECRET, {"type": "kubernetes.io/dockercfg", "data": {".dockercfg": ""}}),
    (kinds.INGRESS, {"spec.ingressClassName": ""}),
    (kinds.CONFIG_MAP, {"immutable": True, "data": {}}),
    (kinds.JOB, {"spec.template.spec.nodeSelector": {}}),
    (kinds.POD, {"spec.hostNetwork": False, "spec.nodeSelector": {}}),
]


async def test_objects_with_values_that_are_now_refused_or_omitted_stay_writable(api):
    for kind, changes in OLD_OBJECTS:
        path = await store(api, kind, created(kind, changes))
        for reply in (
            await api.put(path, (await api.get(path)).json),
            await api.patch(path, LABEL),
            await api.delete(path),
        ):
            assert reply.status == 200, reply.json["message"]


async def test_a_pod_that_is_now_invalid_can_be_debugged(api):
    path = await store(api, kinds.POD, {"spec": OLD_SPECS["empty pointer"]})
    added = {"spec": {"ephemeralContainers": [MAIN | {"name": "debug"}]}}
    assert (await api.patch(f"{path}/ephemeralcontainers", added)).status == 200
