from random import Random

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.control.informer import InformerFactory
from podling.kube.objects import meta
from podling.proxy.readings import Readings
from tests.proxy.objects import endpoint_slice
from tests.waiting import until


async def test_each_state_of_an_object_is_read_once(api):
    informers, read = InformerFactory(Client(api, user_agent="test"), Random(0)), []
    slices = informers.informer(kinds.ENDPOINT_SLICE)
    readings = Readings(slices, lambda obj: read.append(meta.name(obj)) or meta.name(obj))
    await informers.start()
    try:
        for name in "abc":
            await api.store(kinds.ENDPOINT_SLICE, endpoint_slice([], name))
            await until(lambda name=name: f"{name}-abcde" in readings.current(), "the slice")
    finally:
        await informers.stop()
    assert [name for name in read if name.endswith("abcde")] == ["a-abcde", "b-abcde", "c-abcde"]


async def test_nothing_is_kept_of_deleted_objects_while_nobody_reads(api):
    client = Client(api, user_agent="test")
    informers = InformerFactory(client, Random(0))
    slices = informers.informer(kinds.ENDPOINT_SLICE)
    readings = Readings(slices, meta.name)
    await informers.start()
    try:
        stored = endpoint_slice([], "a")
        await api.store(kinds.ENDPOINT_SLICE, stored)
        await until(lambda: slices.resource_version(meta.key(stored)), "the slice")
        assert meta.key(stored) in readings
        await client.delete(kinds.ENDPOINT_SLICE, meta.name(stored), meta.namespace(stored))
        await until(lambda: meta.key(stored) not in readings, "the slice to be forgotten")
    finally:
        await informers.stop()


async def test_objects_are_ordered_by_age_and_then_by_name(api):
    informers = InformerFactory(Client(api, user_agent="test"), Random(0))
    readings = Readings(informers.informer(kinds.ENDPOINT_SLICE), meta.name)
    await informers.start()
    try:
        for name, year in (("b", 1991), ("a", 1991), ("c", 1990)):
            stored = endpoint_slice([], name)
            stored["metadata"]["creationTimestamp"] = f"{year}-01-01T00:00:00Z"
            await api.store(kinds.ENDPOINT_SLICE, stored)
            await until(lambda name=name: f"{name}-abcde" in readings.current(), "the slice")
    finally:
        await informers.stop()
    assert [name[0] for name in readings.current() if name.endswith("abcde")] == ["c", "a", "b"]
