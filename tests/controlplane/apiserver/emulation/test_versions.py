"""The API behaves as the chosen version of Kubernetes, for all but Podling's own components."""

import asyncio
import json
import sys

import pytest

from podling.controlplane.apiserver.emulation import rules
from podling.controlplane.apiserver.rest.request_handler import RequestHandler
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.controlplane.apiserver.users import MASTERS, NODES, User
from podling.kube import kinds, versions
from podling.kube.version_table import FEATURES
from tests.controlplane.apiserver.api import PODS, MemorySink
from tests.controlplane.apiserver.emulation import cases
from tests.controlplane.apiserver.emulation.older_server import serving
from tests.controlplane.apiserver.emulation.record import RECORDED
from tests.controlplane.apiserver.smallest import smallest

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
CLAIMS = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"


async def observed(version, gates=""):
    async with serving(version, gates) as (api, _):
        return await cases.observe(api.for_cases)


@pytest.mark.ci
@pytest.mark.parametrize("version", ["1.30", "1.31", "1.32", "1.33", "1.34"])
async def test_the_responses_are_those_that_kube_apiserver_gave(version):
    recorded, seen = json.loads((RECORDED / f"{version}.json").read_text()), await observed(version)
    assert seen.keys() == recorded.keys()
    assert {name: (seen[name], one) for name, one in recorded.items() if seen[name] != one} == {}


def test_every_row_has_a_case_and_every_rule_a_row():
    asked = {name.partition(" #")[0] for name in json.loads((RECORDED / "1.34.json").read_text())}
    names = {row.name for row in FEATURES}
    assert names <= asked
    assert {*rules.RULES, *rules.UPDATE_RULES, *rules.TOLERATED} <= names


@pytest.mark.release
async def test_the_later_rows_change_the_responses_in_the_version_that_the_table_names():
    seen = {minor: await observed(f"1.{minor}") for minor in range(34, 38)}
    for row in FEATURES:
        own = [name for name in seen[34] if name.startswith(f"{row.name} #")]
        if own and row.on > 34:
            before, after = ([seen[minor][name] for name in own] for minor in (row.on - 1, row.on))
            assert before != after, row.name
    assert seen[37]["absent resources"] == seen[37]["absent fields"] == []


@pytest.mark.parametrize("version", ["", versions.RELEASE])
async def test_the_newest_version_has_no_emulation_in_the_path_of_a_request(version, monkeypatch):
    for name in [name for name in sys.modules if name.startswith(rules.__package__)]:
        monkeypatch.setitem(sys.modules, name, None)  # Importing it now fails.
    async with serving(version) as (api, _):
        assert type(api.core.handler) is RequestHandler
        assert (await api.create(PODS, cases.pod()))["metadata"]["generation"] == 1


async def test_own_controllers_and_nodes_see_the_newest_version_and_users_do_not():
    async with serving("1.31") as (api, own):
        await api.create(PODS, cases.pod())
        await own.patch(f"{PODS}/a/status", {"status": {"observedGeneration": 1}})
        await api.patch(f"{PODS}/a/status", {"status": {"message": "by a user"}})
        shown = (await api.get(f"{PODS}/a")).json
        assert "observedGeneration" not in shown["status"]
        assert (await api.get(PODS)).json["items"][0]["status"] == shown["status"]
        assert (await api.put(f"{PODS}/a?fieldValidation=Strict", shown)).json == shown
        assert (await own.get(f"{PODS}/a")).json["status"]["observedGeneration"] == 1
        assert [(await each.get(CLAIMS)).status for each in (api, own)] == [404, 200]
        api.user = User("system:node:a", (NODES, MASTERS))
        assert (await api.get(CLAIMS)).status == 200


async def test_a_user_and_a_controller_that_watch_one_object_each_see_their_version():
    async with serving("1.31") as (api, own), asyncio.TaskGroup() as tasks:
        sinks, watches = (MemorySink(), MemorySink()), []
        for each, sink in zip((api, own), sinks, strict=True):
            response = await each.core.handler.handle(each.request("GET", f"{PODS}?watch=1"))
            watches.append(tasks.create_task(response.stream(sink)))
        await api.create(PODS, cases.pod())
        events = [(await sink.lines(1))[0] for sink in sinks]
        for watch in watches:
            watch.cancel()
    assert [each["object"]["metadata"].get("generation") for each in events] == [None, 1]


async def test_a_dropped_field_gets_a_warning_and_an_unknown_one_cannot_be_applied():
    async with serving("1.31") as (api, _):
        reply = await api.post(PODS, cases.pod(hostUsers=False))
        assert "the feature gate UserNamespacesSupport is disabled" in str(reply.headers)
        reply = await api.apply(f"{PODS}/a", cases.pod(hostnameOverride="a"))
        assert ".spec.hostnameOverride: field not declared in schema" in reply.json["message"]


async def test_all_documents_describe_the_version():
    async with serving("v1.31.4") as (api, _):
        assert (await api.get("/version")).json["gitVersion"].startswith("v1.31.4+")
        for path in ("/", "/apis", "/openapi/v3", "/apis/apiregistration.k8s.io/v1/apiservices"):
            assert b"resource.k8s.io" not in (await api.get(path)).body
        assert b"pods/resize" not in (await api.get("/api/v1")).body
        core = (await api.get("/openapi/v3/api/v1")).json
        fields = core["components"]["schemas"]["io.k8s.api.core.v1.PodSpec"]["properties"]
        assert (core["info"]["version"], "hostUsers" in fields) == ("v1.31.4", True)
        assert "resources" not in fields


async def test_raising_the_version_leaves_the_stored_objects_as_they_are():
    storage = MemoryStorage()
    async with serving("1.30", storage=storage) as (api, own):
        await api.create(DEPLOYMENTS, cases.workload("Deployment"))
        assert (await api.patch(f"{DEPLOYMENTS}/a/scale", {"spec": {"replicas": 2}})).status == 200
        before = (await own.get(f"{DEPLOYMENTS}/a")).json
    async with serving(versions.RELEASE, storage=storage) as (api, _):
        assert (await api.put(f"{DEPLOYMENTS}/a", before)).json == before


async def test_a_gate_switches_a_field_and_objects_that_use_it_keep_it():
    storage, pod = MemoryStorage(), cases.pod(volumes=[{"name": "v", "image": {"reference": "a"}}])
    async with serving("1.33", "ImageVolume=true", storage) as (api, _):
        volumes = (await api.create(PODS, pod))["spec"]["volumes"]
        assert "image" in volumes[0]
    async with serving("1.35", "ImageVolume=false", storage) as (api, _):
        patched = await api.patch(f"{PODS}/a", {"metadata": {"labels": {"b": "c"}}})
        assert patched.json["spec"]["volumes"] == volumes
        other = await api.create(PODS, pod | {"metadata": {"name": "b"}})
        assert other["spec"].get("volumes") != volumes


async def test_an_empty_lifecycle_stays_unless_an_earlier_release_has_dropped_it():
    manifest = smallest(kinds.DEPLOYMENT)
    manifest["spec"]["template"]["spec"]["containers"][0]["lifecycle"] = {}
    storage = MemoryStorage()
    async with serving("1.34", storage=storage) as (api, _):
        assert b'"lifecycle":{}' in (await api.apply(f"{DEPLOYMENTS}/a", manifest)).body
        kv = (await storage.get(b"/registry/deployments/default/a")).kv
        dropped = kv.value.replace(b',"lifecycle":{}', b"")
        await storage.put(kv.key, dropped, expected_revision=kv.mod_revision)
        for reply in (
            await api.patch(f"{DEPLOYMENTS}/a", manifest, "strategic-merge-patch"),
            await api.apply(f"{DEPLOYMENTS}/a", manifest),
        ):
            assert b'"lifecycle"' not in reply.body
            assert reply.json["metadata"]["generation"] == 1
