"""Real replicas on virtual time, of which some or all have slow links, disks or processors."""

import asyncio
import contextlib
import random
from pathlib import Path

import pytest

from podling.controlplane.raft.messages import Probe, ProbeResponse
from podling.controlplane.replica.config import ReplicaConfig
from podling.controlplane.replica.errors import ReplicaError
from podling.controlplane.replica.members.membership import Member
from podling.controlplane.replica.replica import Replica
from podling.tools.simulate.event_loop import VirtualTime
from podling.tools.simulate.store.disk import MemoryDisk
from podling.tools.simulate.store.network import Delay, MemoryNetwork, MemoryTransport
from tests.controlplane.replica.ledger import Ledger

RATE = 5
"""The most writes a second of each member."""


class LossyNetwork(MemoryNetwork):
    """As on TCP, a lost packet delays all that follow it, and each further loss doubles that."""

    def __init__(self, rng):
        super().__init__(rng, Delay(0.0005, 0.002))
        self.losses = {}

    def _draw(self, way):
        stall = 0.0
        while self._befalls(max(self.losses.get(end, 0) for end in way)):
            stall = 2 * stall + 0.2
        return super()._draw(way) + stall


class TappedTransport(MemoryTransport):
    """Keeps the responses to probes that its member sends."""

    def __init__(self, network, number):
        super().__init__(network, number)
        self.responses = []

    def send(self, messages):
        self.responses += [each for each in messages if isinstance(each, ProbeResponse)]
        super().send(messages)


class Cluster:
    """Each member has an event loop of its own, and a client that writes."""

    def __init__(self, size, heartbeat, seed=1):
        self.errors = []
        self.time = VirtualTime(lambda *error: self.errors.append(error))
        self.network = LossyNetwork(random.Random(seed))
        self.outside = self.time.new_loop("outside")
        self.members = {n: Member(f"m{n}", (f"http://{n}",)) for n in range(1, size + 1)}
        self.loops = {n: self.time.new_loop(f"m{n}") for n in self.members}
        self.transports = {n: TappedTransport(self.network, n) for n in self.members}
        self.disks = {
            n: MemoryDisk(random.Random(n), latency=Delay(0.001, 0.004)) for n in self.members
        }
        self.replicas, self.written, self.found_slow = {}, [], set()
        self.is_writing = True
        for number, loop in self.loops.items():
            loop.create_task(self._serve(number, heartbeat))
        self.run(3)

    async def _serve(self, number, heartbeat):
        config = ReplicaConfig(
            f"m{number}", number, 0xC1, self.members, Path("/m"), heartbeat, segment_bytes=1 << 16
        )
        replica = self.replicas[number] = Replica(
            config,
            Ledger(),
            disk=self.disks[number],
            transport=self.transports[number],
            rng=random.Random(number),
            fatal=lambda *error: self.errors.append(error),
        )
        await replica.start()
        while True:
            began = self.time.now
            if self.is_writing:
                with contextlib.suppress(ReplicaError):
                    await replica.propose(b"write", timeout=7)
                    self.written.append(number)
            if replica.status().is_slow:
                self.found_slow.add(number)
            await asyncio.sleep(began + 1 / RATE - self.time.now)

    def run(self, seconds):
        """Let time pass, and return the members of the writes that succeeded."""
        end, self.written = self.time.now + seconds, []
        self.outside.call_at(end, lambda: None)
        self.time.run_until(lambda: self.time.now >= end, lambda loop: None)
        assert not self.errors
        return self.written

    @property
    def reign(self):
        return max((each.node.term, each.leader) for each in self.replicas.values())

    @property
    def leader(self):
        return self.reign[1]

    @property
    def followers(self):
        return sorted(self.members.keys() - {self.leader})

    def delay(self, number, seconds):
        for other in self.members:
            self.network.delays[number, other] = Delay(seconds, seconds)

    def lose(self, number, share):
        self.network.losses[number] = share

    def slow_disk(self, number, seconds):
        self.disks[number].latency = Delay(seconds, seconds)

    def pause(self, number, seconds, after=0.0):
        self.outside.call_later(after, self.loops[number].pause)
        self.outside.call_later(after + seconds, self.loops[number].resume)

    def stutter(self, number, seconds):
        for turn in range(100):
            self.pause(number, seconds, after=0.95 * turn)


@pytest.fixture
def size():
    return 3


@pytest.fixture(params=[0.2])
def cluster(request, size):
    cluster = Cluster(size, heartbeat=request.param)
    yield cluster
    cluster.time.close()


each_fault = pytest.mark.parametrize(
    ("fault", "amount"),
    [
        ("delay", 0.3),
        ("delay", 0.9),
        ("lose", 0.1),
        ("lose", 0.2),
        ("stutter", 0.76),
        ("slow_disk", 0.5),
        ("slow_disk", 3.0),
    ],
)


@each_fault
@pytest.mark.parametrize(("size", "cluster"), [(3, 0.2), (5, 0.1)], indirect=["cluster"])
def test_a_slow_leader_hands_over_once_and_writes_recover(cluster, fault, amount):
    (term, slow), others = cluster.reign, cluster.followers
    getattr(cluster, fault)(slow, amount)
    cluster.run(15)
    assert cluster.leader in others
    written = cluster.run(5)
    assert min(map(written.count, others)) >= 0.8 * 5 * RATE
    assert cluster.reign[0] == term + 1
    assert cluster.found_slow <= {slow}


@each_fault
def test_a_slow_follower_is_told_so(cluster, fault, amount):
    reign, slow = cluster.reign, cluster.followers[0]
    getattr(cluster, fault)(slow, amount)
    cluster.run(15)
    assert (cluster.reign, cluster.found_slow) == (reign, {slow})


def test_a_member_that_has_recovered_no_longer_counts_as_slow(cluster):
    slow = cluster.followers[0]
    cluster.delay(slow, 0.3)
    cluster.run(10)
    cluster.delay(slow, 0.001)
    cluster.run(15)
    cluster.found_slow.clear()
    cluster.run(1)
    assert not cluster.found_slow


@pytest.mark.parametrize(
    ("fault", "seconds"), [("delay", 0.3), ("slow_disk", 0.3), ("slow_disk", 1.3), ("slow_disk", 3)]
)
def test_if_all_are_equally_slow_nobody_steps_down_and_writes_go_on(cluster, fault, seconds):
    reign = cluster.reign
    for number in cluster.members:
        getattr(cluster, fault)(number, seconds)
    written = cluster.run(60)
    assert (cluster.reign, cluster.found_slow) == (reign, set())
    assert min(map(written.count, cluster.members)) >= 60 // (4 * seconds + 1 / RATE)


@pytest.mark.parametrize("seconds", [1.3, 3.0])
def test_a_leader_is_elected_although_each_vote_outlasts_the_election_timeout(cluster, seconds):
    for number in cluster.members:
        cluster.slow_disk(number, seconds)
    cluster.run(10)
    others = cluster.followers
    cluster.network.isolate(cluster.leader)
    cluster.run(40)
    assert set(cluster.run(15)) == set(others)


def test_a_leader_stays_if_no_majority_is_faster_without_it(cluster):
    reign = cluster.reign
    for number in (cluster.leader, cluster.followers[0]):
        cluster.delay(number, 0.3)
    cluster.run(30)
    assert cluster.reign == reign


def test_a_leader_stays_if_its_followers_cannot_reach_each_other(cluster):
    reign, (one, other) = cluster.reign, cluster.followers
    cluster.delay(cluster.leader, 0.3)
    cluster.network.cut(one, other)
    cluster.run(30)
    assert cluster.reign == reign


def test_one_slow_write_before_a_quiet_time_costs_no_leader(cluster):
    reign = cluster.reign
    cluster.slow_disk(cluster.leader, 0.5)
    cluster.run(0.3)
    cluster.is_writing = False
    cluster.run(30)
    assert (cluster.reign, cluster.found_slow) == (reign, set())


def test_a_leader_stays_if_every_link_loses_packets(cluster):
    reign = cluster.reign
    for number in cluster.members:
        cluster.lose(number, 0.02)
    cluster.run(60)
    assert cluster.reign == reign


def test_short_pauses_of_a_busy_leader_are_not_taken_for_lost_packets(cluster):
    reign = cluster.reign
    for turn in range(40):
        cluster.pause(cluster.leader, 0.3, after=1.03 * turn)
    cluster.run(45)
    assert (cluster.reign, cluster.found_slow) == (reign, set())


def test_a_member_remembers_for_a_while_that_its_timers_were_late(cluster):
    """A real event loop may run the late tick before it reads the probe that has waited."""
    (term, asker), busy = cluster.reign, cluster.followers[0]
    cluster.pause(busy, 0.5, after=1)
    for after in 0.5, 2, 5:
        probe = Probe(asker, busy, term, cluster.time.now + after)
        cluster.loops[asker].call_later(after, cluster.transports[asker].send, [probe])
    cluster.run(6)
    assert [each.is_punctual for each in cluster.transports[busy].responses] == [True, False, True]


def test_single_pauses_make_nobody_slow(cluster):
    reign = cluster.reign
    for turn in range(5):
        cluster.pause(cluster.leader, 0.7, after=5.1 * turn)
    for after, seconds in (30, 1), (40, 3), (55, 8):
        cluster.pause(cluster.followers[0], seconds, after)
    cluster.run(75)
    assert (cluster.reign, cluster.found_slow) == (reign, set())


def test_handing_over_ends_if_whoever_leads_is_slow(cluster):
    term = cluster.reign[0]
    for _ in range(90):
        for number in cluster.members:
            cluster.slow_disk(number, 0.5 if number == cluster.leader else 0.001)
        cluster.run(1)
    assert 3 <= cluster.reign[0] - term <= 5
