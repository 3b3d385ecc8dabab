"""The controller's part in a standing order. The tests play the agents that keep the leases."""

import asyncio

import pytest

from podling.kube import kinds
from podling.kube.objects import meta, standing_orders, volume_lease
from podling.kube.objects.standing_orders import WANTED, Loss
from podling.kube.objects.volume_lease import Lease
from tests.controlplane.controllers.storage.copies.operated import (
    annotate,
    operated,
    others,
    pods_on,
    writes_on,
)


async def revoke(operator, claim):
    client, now = operator.user.client, operator.user.clock()
    volume = await client.get(kinds.PERSISTENT_VOLUME, meta.name(operator.volume(claim)))
    volume = volume_lease.recorded(volume, Lease(format=1, term="order-1", is_revoked=True))
    loss = Loss(operator.owner, now, now, now)
    await client.update(kinds.PERSISTENT_VOLUME, standing_orders.changed(volume, loss=loss))


@pytest.mark.ci
@operated()
async def test_volumes_start_from_their_copies_once_all_their_leases_are_revoked(operator):
    owner, (holder, _) = operator.owner, others(operator)
    for claim in "data", "wal":
        await annotate(operator, claim, "1m", WANTED)
    await operator.until(
        "it is ordered", lambda: standing_orders.of(operator.volume("wal")).seconds
    )
    operator.power_off(owner)
    last = [*operator.writers.written.values()]
    await revoke(operator, "data")
    await asyncio.sleep(20)
    assert operator.owner == owner

    await revoke(operator, "wal")

    await writes_on(operator, holder, 60)
    assert not pods_on(operator, owner)
    assert not volume_lease.of(operator.volume("data")).term
    await operator.bring_back(owner)
    await operator.until("it is set aside", lambda: operator.disks.drives[owner].aside == last)
