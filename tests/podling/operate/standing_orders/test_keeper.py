"""The keepers of an owner and of the holder of its copy, with real leases."""

import pytest

from podling.aiokit.timing.clock import system_wall_clock
from podling.kube.objects import standing_orders
from podling.operate.standing_orders.keeper import OrderKeeper
from podling.operate.volumes.replication.store import Store
from tests.podling.operate.leases.rig import FOLDER, Rig
from tests.waiting import until

pytestmark = pytest.mark.release


@pytest.fixture
async def rig(tmp_path):
    async with Rig(tmp_path) as rig:
        for layout, stack in (rig.layout, rig.holding), (rig.other, rig.granting):
            node, leases = layout.root.name, (rig.holder, rig.grantor, rig.peers)
            keeper = OrderKeeper(layout, node, rig.client, *leases, system_wall_clock)
            await keeper.start()
            stack.push_async_callback(keeper.stop)
        await rig.change(lambda volume: standing_orders.changed(volume, seconds=10.0))
        await eventually(rig, standing_orders.has_lease)
        yield rig


async def eventually(rig, condition):
    async def holds():
        return condition(await rig.volume())

    await until(holds, seconds=40)


@pytest.mark.parametrize("age", [280, 320])
async def test_only_a_recent_copy_takes_over_and_only_after_the_pods_have_ended(rig, age):
    container, store = rig.container(), Store(rig.other, "pv-data")
    await until(lambda: rig.grantor.silence(rig.holder.lease_of(FOLDER).term).has_granted)
    store.path.mkdir(parents=True)
    store.set_age(age)
    lost = system_wall_clock()
    await rig.holding.aclose()
    rig.layout.key("machine").unlink()  # The fence cannot reach the grantor either.

    await eventually(
        rig, lambda it: standing_orders.is_forfeited(it) or standing_orders.of(it).is_outdated
    )

    assert container.poll() is not None
    order = standing_orders.of(volume := await rig.volume())
    assert order.is_outdated != standing_orders.is_forfeited(volume) == (age < 300)
    assert rig.grantor.grant((await rig.lease()).term) == order.is_outdated
    if order.loss:
        assert order.loss.since == pytest.approx(lost - age, abs=2)
        assert lost < order.loss.until < order.loss.time


async def test_a_withdrawn_order_ends_the_lease(rig):
    await rig.change(lambda volume: standing_orders.changed(volume, seconds=0.0))
    await until(lambda: not rig.holder.holds(FOLDER), "the lease ends")
    assert not (await rig.lease()).term
