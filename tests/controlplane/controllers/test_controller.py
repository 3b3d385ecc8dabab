"""When the base class of the controllers asks for a sync."""

import asyncio
import contextlib

from podling.controlplane.controllers.controller import Controller
from podling.kube import kinds
from podling.kube.control.reconciler import DONE, RequeueAfter
from podling.kube.objects import meta
from tests.controlplane.bench import on_bench
from tests.twin import objects as a


class Noting(Controller):
    """A controller of ReplicaSets that own ConfigMaps."""

    def __init__(self, context, **options):
        super().__init__(context, kinds.REPLICA_SET, owns=(kinds.CONFIG_MAP,), **options)
        self.keys = []
        self.result = DONE

    def concerns(self, owner):
        return meta.name(owner) != "ignored"

    async def reconcile(self, key):
        self.keys.append(key.removeprefix("default/"))
        return self.result

    def synced(self):
        keys = self.keys
        self.keys = []
        return sorted(keys)


@contextlib.contextmanager
def noting(bench, **options):
    async def start():
        made = Noting(bench.context, **options)
        await made.start()
        return made

    controller = bench.step(start())
    yield controller
    bench.run(controller.stop())
    assert not bench.timers


@on_bench("")
def test_a_child_wakes_its_controller_or_else_those_that_could_adopt_it(bench):
    choosy = a.replica_set(0, selector=a.SELECTOR | a.term("tier", "db", operator="NotIn"))
    with noting(bench) as controller:
        bench.create(a.replica_set(0), a.meta(choosy, name="choosy"))
        assert (controller.name, controller.synced()) == ("replicaset", ["choosy", "web"])
        own = a.owner("ReplicaSet/web", "apps/v1beta2", controller=True)
        rows = [
            ([], a.WEB, ["choosy", "web"]),
            ([], a.WEB | {"tier": "db"}, ["web"]),
            ([], {}, []),
            ([own], {}, ["web"]),
            ([own | {"kind": "Deployment"}], a.WEB, []),
            ([own | {"apiVersion": "example.com/v1"}], a.WEB, []),
        ]
        for number, (owners, labels, woken) in enumerate(rows):
            bench.create(a.config_map(f"c{number}", *owners, labels=labels))
            assert controller.synced() == woken, number
        bench.create(a.meta(choosy, name="ignored"))
        assert controller.synced() == []
        bench.delete("ReplicaSet/ignored")
        assert controller.synced() == ["ignored"]


@on_bench("")
def test_an_owner_is_not_synced_from_a_cache_that_lacks_its_last_status(bench):
    bench.create(a.replica_set(0))
    owner = bench.get("ReplicaSet")
    with noting(bench, name="other") as controller:
        assert (controller.name, controller.synced()) == ("other", ["web"])
        assert bench.step(controller.write_status(owner, owner["status"])) is False
        assert bench.step(controller.write_status({}, {})) is False
        bench.step(controller.write_status(owner, owner["status"] | {"readyReplicas": 0}))
        bench.create(a.config_map("first", labels=a.WEB))
        assert controller.synced() == ["web"], "no event follows a write that changed nothing"
        controller.result = RequeueAfter(99)
        with bench.lagging("ReplicaSet"):
            assert bench.step(controller.write_status(owner, {"replicas": 1})) is True
            bench.create(a.config_map("second", labels=a.WEB))
            assert controller.synced() == []
        assert (controller.synced(), bench.timers) == (["web"], [(99, "EXACT")])


@on_bench("")
def test_the_changes_of_many_children_are_gathered(bench):
    async def touch():
        for number in range(9):
            await bench.client.patch(kinds.CONFIG_MAP, f"c{number}", {"data": a.WEB}, "default")
            await asyncio.sleep(0.001)

    bench.create(a.replica_set(0))
    own = meta.controller_reference(bench.get("ReplicaSet"))
    bench.create(*(a.config_map(f"c{number}", own) for number in range(50)))
    with noting(bench) as controller:
        controller.synced()
        bench.step(touch())
        assert controller.synced() == ["web", "web"]
