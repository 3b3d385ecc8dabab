"""A write is awaited exactly as long as it may have happened without showing in the cache."""

import asyncio

import pytest

from podling.controlplane.controllers.expected_writes import ExpectedWrites
from podling.kube import kinds
from podling.kube.client.transport import TransportError
from podling.kube.objects.errors import ApiError
from tests.controlplane.bench import on_bench
from tests.twin import objects as a

THING = a.meta(a.thing("ConfigMap", apiVersion="v1"), namespace="default")


def tracking(bench):
    async def start():
        return ExpectedWrites(bench.context, kinds.CONFIG_MAP)

    return bench.step(start())


def is_behind(bench, writes):
    async def ask():
        return bool(writes.behind("owner"))

    return bench.run(ask())


@on_bench("")
def test_a_write_is_awaited_until_it_is_observed(bench):
    writes = tracking(bench)
    assert bench.step(writes.create("owner", THING)) == "web"
    assert is_behind(bench, writes)
    writes.observe("default/web")
    assert not is_behind(bench, writes)
    made = bench.get("ConfigMap/web")
    bench.step(writes.delete("owner", made))
    assert is_behind(bench, writes)
    writes.forget("owner")
    assert not is_behind(bench, writes)
    bench.step(writes.delete("owner", made))  # No event will come for what is gone already.
    assert not is_behind(bench, writes)


@on_bench("")
def test_an_object_that_admission_renames_is_awaited_under_its_new_name(bench):
    writes = tracking(bench)
    bench.link.answers["POST *"] = 201, a.meta(THING, name="chosen")
    assert bench.step(writes.create("owner", THING)) == "chosen"
    assert is_behind(bench, writes)
    bench.create(a.config_map("chosen"))
    writes.observe("default/chosen")
    assert not is_behind(bench, writes)
    bench.step(writes.create("owner", THING))  # This time the event came before the answer.
    assert not is_behind(bench, writes)


@on_bench("")
def test_only_a_write_of_unknown_outcome_is_repeated(bench):
    async def create(meanwhile):
        bench.link.down = True
        asyncio.get_running_loop().call_later(0.02, meanwhile)
        return await writes.create("owner", THING)

    def reconnect():
        bench.link.down = False

    writes = tracking(bench)
    with bench.refusing("POST *"), pytest.raises(ApiError):
        bench.step(writes.create("owner", THING))
    assert (len(bench.writes), is_behind(bench, writes)) == (1, False)
    with pytest.raises(TransportError):
        bench.step(create(lambda: None))
    assert (len(bench.writes), is_behind(bench, writes)) == (5, True)
    assert bench.step(create(lambda: writes.observe("default/web"))) == "web"
    assert (len(bench.writes), is_behind(bench, writes)) == (1, False)
    for _ in ("the first attempt was lost", "only its answer was lost"):
        assert bench.step(create(reconnect)) == "web"
        assert (len(bench.writes), is_behind(bench, writes)) == (2, True)
