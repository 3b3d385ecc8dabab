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
