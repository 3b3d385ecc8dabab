"""What a node records of its view, and when the next process uses it."""

import asyncio
import contextlib
import gzip
import json
from pathlib import Path
from random import Random

import pytest

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.informer import InformerFactory
from podling.proxy.pods import read_pod
from podling.proxy.recorded_view import view_record
from podling.proxy.recorded_view.last_view import LastView
from tests import manifests
from tests.proxy.api_line import Line
from tests.proxy.conftest import api
from tests.proxy.objects import service
from tests.proxy.policy.objects import named, policy
from tests.releases import RELEASES
from tests.releases.record import NETWORK
from tests.waiting import until

__all__ = ["api"]

FORMAT_1 = (Path(__file__).parents[2] / "releases/formats/node-1.view").read_bytes()
VIEWS = sorted(view for path in RELEASES.values() for view in path.glob("*.view"))
CONTAINER = {
    "name": "c",
    "image": "c",
    "args": ["hunter2"],
    "env": [{"name": "PASSWORD", "value": "hunter2"}],
    "ports": [{"name": "http", "containerPort": 80}],
}
POD = manifests.pod(
    "a",
    CONTAINER,
    metadata={"namespace": "default", "labels": {"a": "b"}, "annotations": {"key": "hunter2"}},
    initContainers=[CONTAINER | {"name": "init"}],
) | {"status": {"podIP": "10.0.0.2", "message": "hunter2"}}


@contextlib.asynccontextmanager
async def node(transport, path, owner="ours"):
    informers = InformerFactory(Client(transport, user_agent="test"), Random(0))
    async with contextlib.AsyncExitStack() as stack:
        for component in (LastView(informers, path, owner, delay=0), informers):
            await component.start()
            stack.push_async_callback(component.stop)
        yield informers.informer


async def recorded(path, text):
    await until(lambda: path.exists() and text in gzip.decompress(path.read_bytes()))


@pytest.fixture
def path(tmp_path):
    return tmp_path / "view"


async def test_the_record_has_no_passwords_and_gives_way_to_the_api(api, path):
    await api.store(kinds.POD, POD)
    async with node(api, path) as informer:
        pods = informer(kinds.POD)
        await recorded(path, b"10.0.0.2")
        whole = pods.get("default/a")
    assert b"hunter2" not in gzip.decompress(path.read_bytes())

    async with node(line := Line(None), path) as informer:
        pods, unrecorded = informer(kinds.POD), informer(kinds.SERVICE)
        of_kubelet = informer(kinds.POD, field_selector="spec.nodeName=")
        await until(lambda: pods.is_recalled)
        assert read_pod(pods.get("default/a")) == read_pod(whole)
        assert not (unrecorded.synced or of_kubelet.synced)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(pods.wait_listed(), 0.01)
        line.server = api
        await pods.wait_listed()
        assert pods.get("default/a") == whole


@pytest.mark.parametrize("kind", view_record.FIELDS, ids=lambda kind: kind.kind)
def test_what_kubectl_applied_is_not_recorded(kind):
    obj = {"metadata": {"annotations": {view_record.LAST_APPLIED: "hunter2"}}}
    assert b"hunter2" not in view_record.trim(kind, obj)


async def test_format_1_is_read(path):
    path.write_bytes(FORMAT_1)
    async with node(Line(None), path) as informer:
        assert await until(informer(kinds.SERVICE).keys) == ["default/web"]


@pytest.mark.parametrize("view", VIEWS)
async def test_a_node_without_the_api_recalls_the_view_of_a_release(view, path):
    owner = json.loads(gzip.decompress(view.read_bytes()))["owner"]
    path.write_bytes(view.read_bytes())
    async with node(Line(None), path, owner) as informer:
        needed = kinds.SERVICE, kinds.ENDPOINT_SLICE, kinds.NETWORK_POLICY, kinds.POD
        services, slices, policies, pods = map(informer, needed)
        await until(lambda: all(each.keys() for each in (services, slices, policies, pods)))
        assert services.get("kept/keeper")["spec"]["clusterIP"].startswith(NETWORK)
        assert pods.get("kept/scratch")["status"]["podIP"].startswith(NETWORK)
        assert policies.keys() == ["kept/closed"]


UNUSABLE = {
    "empty": (b"", "damaged"),
    "cut": (FORMAT_1[:-9], "damaged"),
    "altered": (FORMAT_1.replace(b"web", b"wed"), "damaged"),
    "newer": (gzip.compress(b'{"version": 2, "owner": "ours", "sources": {}}'), "format 2"),
    "foreign": (view_record.encode("theirs", {"services": []}), "another cluster"),
}


@pytest.mark.parametrize("case", UNUSABLE)
async def test_an_unusable_record_means_waiting(path, case, caplog):
    content, reason = UNUSABLE[case]
    path.write_bytes(content)
    async with node(Line(None), path) as informer:
        services = informer(kinds.SERVICE)
        await until(lambda: "cannot list services" in caplog.text)
        assert not services.synced
    assert reason in caplog.text


async def test_no_record_is_older_than_a_policy_or_a_label_that_the_node_has_seen(api, path):
    await api.store(kinds.POD, POD)
    client, had_record = Client(api, user_agent="test"), []
    async with node(api, path) as informer:
        both = informer(kinds.NETWORK_POLICY), informer(kinds.POD)
        await recorded(path, b"10.0.0.2")
        for each in both:
            each.subscribe(lambda _: had_record.append(path.exists()), existing=False)
        await client.create(kinds.NETWORK_POLICY, policy("closed", named("a")), "default")
        await recorded(path, b"closed")
        await client.patch(kinds.POD, "a", {"metadata": {"labels": {"a": "banned"}}}, "default")
        await recorded(path, b"banned")
    assert had_record == [False, False]


async def test_a_deleted_service_leaves_the_record(api, path):
    await api.store(kinds.SERVICE, service("gone"))
    async with node(api, path) as informer:
        informer(kinds.SERVICE)
        await recorded(path, b"gone")
        await Client(api, user_agent="test").delete(kinds.SERVICE, "gone", "default")
        await until(lambda: b"gone" not in gzip.decompress(path.read_bytes()))
