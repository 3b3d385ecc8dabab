"""When a replica leaves the shared addresses, and when it returns."""

import asyncio

import pytest

from podling.controlplane.apiserver.frontends.shared_addresses import SharedAddresses
from podling.controlplane.apiserver.storage.interface import Unavailable
from tests.virtual_time import in_virtual_time


class Machine:
    """A store whose reads fail or lag in a span of seconds, a dead peer, and one that may serve."""

    def __init__(self, trouble, lag, peer_ready):
        self._trouble = trouble
        self._lag = lag
        self._peer_ready = peer_ready
        self._began = asyncio.get_running_loop().time()
        self.changes = []

    def _second(self):
        return int(asyncio.get_running_loop().time() - self._began)

    async def get(self, key):
        if self._second() in self._trouble:
            if not self._lag:
                raise Unavailable("no leader")
            await asyncio.sleep(self._lag)

    async def dead_peer(self):
        return False

    async def peer(self):
        return self._second() in self._peer_ready

    async def share(self, wanted):
        self.changes.append((self._second(), wanted))


CASES = {
    "cut off": (range(19), 0, range(60), [(3, False), (20, True)]),
    "slow throughout": (range(60), 3.5, range(60), [(3, False)]),
    "a little slow": (range(60), 2.5, range(60), []),
    "a long election": (range(10), 0, range(9, 60), []),
    "all are busy": (range(60), 20, range(0, 60, 2), []),
    "no quorum": (range(60), 0, (), []),
    "cut off, then no quorum": (range(60), 0, range(10), [(3, False), (10, True)]),
}


@pytest.mark.parametrize("case", CASES)
@in_virtual_time
async def test_a_replica_stays_away_only_while_another_does_better(case):
    *conditions, changes = CASES[case]
    machine = Machine(*conditions)
    addresses = SharedAddresses(machine, [machine.dead_peer, machine.peer], [machine.share])
    await addresses.start()
    await asyncio.sleep(50)
    await addresses.stop()
    assert machine.changes == changes


@in_virtual_time
async def test_a_replica_stays_if_its_read_ends_while_the_last_peer_is_asked():
    machine = Machine(range(60), 5.5, ())
    addresses = SharedAddresses(machine, [lambda: asyncio.sleep(1, True)], [machine.share])
    await addresses.start()
    await asyncio.sleep(50)
    await addresses.stop()
    assert not machine.changes


@in_virtual_time
async def test_a_stopped_replica_does_not_return():
    machine = Machine(range(19), 0, range(60))
    addresses = SharedAddresses(machine, [machine.peer], [machine.share])
    await addresses.start()
    await asyncio.sleep(10)
    await addresses.stop()
    await asyncio.sleep(40)
    assert machine.changes == [(3, False)]
