"""When the changes of a lagging informer reach its subscribers."""

import asyncio

import orjson

from podling.controls.lagging_informer import LaggingInformer
from podling.kube import kinds
from podling.kube.client.client import ObjectList
from podling.kube.control.reflector import Source
from tests.virtual_time import in_virtual_time


def state(name, version):
    return {"metadata": {"name": name, "resourceVersion": version}}


def put(informer, name, version):
    informer.put(state(name, version), orjson.dumps(state(name, version)))


async def listed(**versions):
    yield ObjectList([state(*each) for each in versions.items()], "9")


def lagging(seconds):
    """Return an informer, and the growing list of the time, key and version of its changes."""
    informer, seen = LaggingInformer(Source(kinds.ENDPOINT_SLICE)), []
    now = asyncio.get_running_loop().time
    began = now()
    informer.subscribe(
        lambda key: seen.append((round(now() - began, 2), key, informer.resource_version(key)))
    )
    informer.lag(seconds)
    return informer, seen


@in_virtual_time
async def test_each_change_is_late_by_the_same_time():
    informer, seen = lagging(2)
    put(informer, "a", "1")
    put(informer, "a", "2")
    await asyncio.sleep(0.5)
    informer.remove(state("a", "3"))
    await asyncio.sleep(60)
    assert seen == [(2, "a", "1"), (2, "a", "2"), (2.5, "a", "")]


@in_virtual_time
async def test_ending_the_lag_delivers_what_is_held_before_anything_new():
    informer, seen = lagging(30)
    put(informer, "a", "1")
    await asyncio.sleep(1)
    informer.lag(0)
    assert seen == [(1, "a", "1")]
    put(informer, "a", "2")
    assert seen[1:] == [(1, "a", "2")]


@in_virtual_time
async def test_the_first_list_is_not_late_and_a_later_one_waits_its_turn():
    informer, seen = lagging(2)
    await informer.replace(listed(same="1"))
    put(informer, "brief", "2")
    await asyncio.sleep(1)
    assert await informer.replace(listed(same="1", new="4")) == "9"
    await asyncio.sleep(60)
    assert seen == [(0, "same", "1"), (2, "brief", "2"), (3, "new", "4"), (3, "brief", "")]
