"""A member that is restored from a snapshot at any moment equals one that has replayed the log."""

import contextlib
from collections import deque
from random import Random
from typing import get_args

import pytest

from podling.controlplane.store import auth_requests as auth
from podling.controlplane.store import errors
from podling.controlplane.store import requests as rq
from podling.controlplane.store.machine import commands, hashing
from podling.controlplane.store.machine.state_machine import StoreStateMachine

SEEDS, STEPS = range(6), 250
KEYS = [b"a", b"b", b"c", b"d", b"e"]
EVERYTHING = b"\0", b"\0"


class Member:
    def __init__(self):
        self.machine = StoreStateMachine(lambda: 100.0, max_pending_bytes=1 << 20)

    def apply(self, index, command):
        result = self.machine.apply(index, 1, commands.encode(command))
        return (type(result), result.args) if isinstance(result, errors.StoreError) else result

    def restore(self, chunks):
        self.machine.take(self.machine.load(chunks))
        return self

    def watch(self, start):
        return self.machine.watchers.add(
            *EVERYTHING, start_revision=start, filters=frozenset(), on_ready=lambda: None
        )

    def events(self, watcher):
        found = []
        while batch := self.machine.watchers.take(watcher):
            found += batch.events
        self.machine.watchers.remove(watcher)
        # What a change at the compact revision has replaced is compacted, and may be unknown.
        oldest = self.machine.store.compact_revision
        return [e._replace(previous=None) if e.kv.mod_revision == oldest else e for e in found]

    def checksum(self):
        slices = hashing.hash_kv(self.machine.store, 0)
        try:
            while True:
                next(slices)
        except StopIteration as end:
            return end.value

    def state(self):
        machine, store = self.machine, self.machine.store
        readable = range(max(store.compact_revision, 1), store.revision + 1)
        counts_renewals = machine.cluster_version > 1
        return {
            "versions": (store.revision, store.compact_revision, machine.cluster_version),
            "keys": [store.range(*EVERYTHING, revision=at) for at in readable],
            "counts": [store.count(b"b", b"e", at) for at in readable],
            "events": self.events(self.watch(readable[0])),
            "checksum": self.checksum(),
            "leases": [
                (
                    each.id,
                    each.ttl,
                    each.deadline,
                    set(each.keys),
                    counts_renewals and each.renewals,
                )
                for each in machine.leases.by_deadline()
            ],
            "auth": (machine.auth.enabled, machine.auth.revision),
            "users and roles": (dict(machine.auth.users), dict(machine.auth.roles)),
            "alarms": machine.alarms.listed(),
        }


def key_commands(rng, store):
    pick = rng.choice
    key, other, third = rng.sample(KEYS, 3)
    lease, end = rng.randint(1, 3), pick([b"", b"", b"d", b"\0"])
    revision = store.revision - rng.randint(-1, 4)
    put = rq.PutRequest(key, rng.randbytes(rng.randrange(3)), pick([0, lease]), prev_kv=True)
    compare = rq.Compare(key, rq.CompareTarget.VERSION, pick(list(rq.CompareResult)), 1, end)
    writes = [put, rq.DeleteRangeRequest(other), rq.TxnRequest(success=[rq.PutRequest(third)])]
    return [
        put,
        put._replace(value=b"", ignore_value=True),
        put._replace(lease=0, ignore_lease=True),
        rq.DeleteRangeRequest(key, end, prev_kv=True),
        rq.TxnRequest([compare], writes, [rq.RangeRequest(key, end, revision=revision), put]),
        rq.CompactionRequest(revision),
        rq.LeaseGrantRequest(rng.randint(5, 9), lease),
        rq.LeaseKeepAliveRequest(lease),
        pick([rq.LeaseRevokeRequest(lease), put]),
    ]


def later_commands(rng, machine):
    """Return one of each command that needs version 2."""
    pick = rng.choice
    user, role = pick(["root", "änna"]), pick(["root", "reader"])
    keys = pick([(b"a", b""), (b"b", b"\0")])
    alarm = rq.Alarm(pick([1, 2**64 - 1]), pick(list(rq.AlarmType)))
    additions = [
        auth.UserAddRequest(user, rng.randbytes(2), no_password=rng.random() < 0.3),
        auth.UserGrantRoleRequest(user, role),
        auth.RoleAddRequest(role),
        auth.RoleGrantPermissionRequest(role, pick(list(auth.PermissionType)), *keys),
        auth.AuthEnableRequest(),
        *(rq.AlarmRequest(rq.AlarmAction.DEACTIVATE, *each) for each in machine.alarms.listed()),
    ]
    return [
        *additions * 4,
        auth.AuthDisableRequest(),
        auth.AuthenticateRequest(user, rng.randbytes(2)),
        auth.UserDeleteRequest(user),
        auth.UserChangePasswordRequest(user, rng.randbytes(2)),
        auth.UserRevokeRoleRequest(user, role),
        auth.RoleDeleteRequest(role),
        auth.RoleRevokePermissionRequest(role, *keys),
        rq.AlarmRequest(rq.AlarmAction.ACTIVATE, *alarm),
        rq.HashCheckRequest(1, 2, 3, 4),
        rq.LeaseExpireRequest(rng.randint(1, 3), rng.randrange(2)),
        rq.ClusterVersionRequest(rng.randint(1, commands.VERSION)),
    ]


def history(seed, member):
    """Apply random commands to a member, and yield each with its index and its result."""
    rng, machine = Random(seed), member.machine
    for index in range(1, STEPS):
        if index == 40:
            command = rq.ClusterVersionRequest(commands.VERSION)
        elif index > 40 and rng.random() < 0.5:
            command = rng.choice(later_commands(rng, machine))
        else:
            command = rng.choice(key_commands(rng, machine.store))
        if machine.auth.enabled and rng.random() < 0.95:
            revision = machine.auth.revision - (rng.random() < 0.1)
            who = auth.Identity(rng.choice(["root", "root", "änna"]), revision)
            command = commands.OnBehalf(who, command)
        yield index, command, member.apply(index, command)
        machine.store.sweep(rng.randrange(4))


def is_refusal(result):
    return type(result) is tuple


def test_every_type_of_command_succeeds_in_the_histories():
    done = [
        each for s in SEEDS for _, each, result in history(s, Member()) if not is_refusal(result)
    ]
    done += [each.command for each in done if isinstance(each, commands.OnBehalf)]
    assert set(map(type, done)) == set(get_args(commands.Command))


@pytest.mark.parametrize("seed", SEEDS)
def test_a_restored_member_has_the_same_state_and_gives_the_same_answers(seed):
    replayed = Member()
    restored = deque([Member()], maxlen=6)
    before = replayed.state()
    for index, command, result in history(seed, replayed):
        for member in restored:
            assert member.apply(index, command) == result, (index, command)
        # Each is restored from a restored one, so that what any snapshot loses stays lost.
        restored.append(Member().restore(restored[0].machine.snapshot()))
        state = replayed.state()
        assert restored[0].state() == restored[-1].state() == state, (index, command)
        assert state == before or not is_refusal(result), (index, command)
        before = state
        if not (store := replayed.machine.store).unswept:  # The quota depends on the size.
            assert restored[-1].machine.store.size == store.size


@pytest.mark.parametrize("seed", SEEDS)
def test_a_lagging_member_and_its_watches_catch_up_by_a_snapshot_that_is_read_late(seed):
    leader, lagging = Member(), Member()
    chunks, state = leader.machine.snapshot(), leader.state()
    for index, _, _ in history(seed, leader):
        if index % 7:
            continue
        watcher, seen = lagging.watch(0), lagging.machine.store.revision
        assert lagging.restore(chunks).state() == state
        is_lost = seen + 1 < lagging.machine.store.compact_revision
        with pytest.raises(errors.Compacted) if is_lost else contextlib.nullcontext():
            assert lagging.events(watcher) == [
                e for e in state["events"] if e.kv.mod_revision > seen
            ]
        leader.machine.store.sweep(5)
        chunks, state = leader.machine.snapshot(), leader.state()
