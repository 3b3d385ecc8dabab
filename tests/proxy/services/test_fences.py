"""Only a new value of the annotation resets connections, and only once the address is unlisted."""

import asyncio
from random import Random

import pytest

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.informer import InformerFactory
from podling.kube.objects.endpoint_slices import SERVICE_NAME_LABEL
from podling.kube.objects.service_annotations import FENCED
from podling.proxy.services.fences import Fences
from tests.waiting import until

OLD = "10.1.64.2"


@pytest.fixture
def client(api):
    return Client(api, user_agent="test")


@pytest.fixture
async def resets(client):
    for name in ("db", "cache", "stale", "garbled"):
        metadata = {"name": name, "namespace": "default", "annotations": {FENCED: f"{OLD} 1"}}
        spec = {"ports": [{"port": 5432}]}
        await client.create(kinds.SERVICE, {"metadata": metadata, "spec": spec})
    listing = {
        "metadata": {"name": "db", "namespace": "default", "labels": {SERVICE_NAME_LABEL: "db"}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [OLD]}],
    }
    await client.create(kinds.ENDPOINT_SLICE, listing)
    informers, found = InformerFactory(client, Random(0)), []
    fences = Fences(informers, found.append)
    await fences.start()
    await informers.start()
    await asyncio.gather(
        *(informers.informer(kind).wait_synced() for kind in (kinds.SERVICE, kinds.ENDPOINT_SLICE))
    )
    yield found
    await fences.stop()
    await informers.stop()


async def annotate(client, name, **annotations):
    await client.patch(kinds.SERVICE, name, {"metadata": {"annotations": annotations}}, "default")


async def test_a_new_fence_takes_effect_when_its_address_has_left_the_service(client, resets):
    await annotate(client, "stale", other="change")
    await annotate(client, "garbled", **{FENCED: "nothing 2"})
    for name in ("db", "cache"):
        await annotate(client, name, **{FENCED: f"{OLD} 2"})
    await until(lambda: len(resets) >= 2)
    own = (await client.get(kinds.SERVICE, "cache", "default"))["spec"]["clusterIP"]
    assert resets[:2] == [("default/cache", OLD, (own,)), ("default/cache", OLD, ())]
    await client.delete(kinds.ENDPOINT_SLICE, "db", "default")
    await until(lambda: any(each.service == "default/db" for each in resets))
    assert {each.service for each in resets} == {"default/cache", "default/db"}
