"""Schedule verbs for client requests. A schedule refers to each function by its name."""

from collections.abc import Callable, Mapping
from functools import partial

from podling.controlplane.store import requests as rq
from podling.tools.simulate.store.leasing import hold_lease
from podling.tools.simulate.store.rights import ROOT
from podling.tools.simulate.store.watching import Watching
from podling.tools.simulate.store.world import Target, World

EVERYTHING = (b"\0", b"\0")


def put(
    world: World, member: Target, key: str, value: str, user: str = ROOT, size: int = 0
) -> None:
    """Put a key, padding the value to at least `size` bytes."""
    _request(world, member, rq.PutRequest(key.encode(), value.ljust(size, ".").encode()), user)


def flood(world: World, member: Target, key: str, value: str, count: int, seconds: float) -> None:
    """Put `count` values at an even pace over `seconds`, without waiting for the responses."""
    for number in range(count):
        write = partial(put, world, member, key, f"{value}.{number}")
        world.later(seconds * number / count, write)


def get(world: World, member: Target, key: str, user: str = ROOT) -> None:
    """Read a key with a linearizable read."""
    _request(world, member, rq.RangeRequest(key.encode()), user)


def peek(world: World, member: Target, key: str, user: str = ROOT) -> None:
    """Read a key with a serializable read, which may return stale data."""
    _request(world, member, rq.RangeRequest(key.encode(), serializable=True), user)


def read_all(world: World, member: Target, user: str = ROOT) -> None:
    _request(world, member, rq.RangeRequest(*EVERYTHING), user)


def delete(world: World, member: Target, key: str, user: str = ROOT) -> None:
    _request(world, member, rq.DeleteRangeRequest(key.encode()), user)


def swap(world: World, member: Target, key: str, value: str) -> None:
    """Read a key, then set it if it is still unchanged; the write may wait for a heartbeat."""
    target = world.target(member)
    if target is None:
        return
    at, name = target, world.client()

    async def work() -> None:
        found = await world.clients.do(name, at, rq.RangeRequest(key.encode()))
        if found is None:
            return
        revision = found.kvs[0].mod_revision if found.kvs else 0
        compare = rq.Compare(key.encode(), rq.CompareTarget.MOD, rq.CompareResult.EQUAL, revision)
        success = [rq.PutRequest(key.encode(), value.encode())]
        failure = [rq.RangeRequest(key.encode())]
        request = rq.TxnRequest([compare], success, failure, patient=True)
        await world.clients.do(name, at, request)

    world.spawn(work(), name)


def put_both(
    world: World, member: Target, first: str, second: str, value: str, user: str = ROOT
) -> None:
    """Put two keys in one transaction if the first exists. Otherwise put only the first."""
    keys = (first.encode(), second.encode())
    compare = rq.Compare(keys[0], rq.CompareTarget.VERSION, rq.CompareResult.GREATER, 0)
    success = [rq.PutRequest(key, value.encode()) for key in keys]
    failure = [rq.PutRequest(keys[0], value.encode())]
    _request(world, member, rq.TxnRequest([compare], success, failure), user)


def compact(world: World, member: Target, keep: int) -> None:
    """Compact away all but the last `keep` revisions."""
    if world.history.revision > keep:
        _request(world, member, rq.CompactionRequest(world.history.revision - keep))


def lease(world: World, member: Target, number: int, ttl: int, key: str, keep: float) -> None:
    """Grant a lease, attach a key, keep it alive for `keep` seconds, then let it expire."""
    target = world.target(member)
    if target is not None:
        name = world.client()
        world.spawn(hold_lease(world, name, target, number, ttl, key.encode(), keep), name)


def revoke(world: World, member: Target, number: int) -> None:
    world.leases.revoked_by_client(number)
    _request(world, member, rq.LeaseRevokeRequest(number))


def watch(world: World, member: Target, key: str, back: int) -> None:
    """Watch a key (or `*`) from `back` revisions ago, or from now on if that is 0."""
    target = world.target(member)
    if target is None:
        return
    span = EVERYTHING if key == "*" else (key.encode(), b"")
    start = max(world.history.revision - back, 1) if back else 0
    watching = Watching(world.client(), span, start, world.clients, world.history, world.trace)
    world.watches.append(watching)
    world.spawn(watching.run(list(world.members.values()), target), watching.name)


def _request(world: World, member: Target, request: object, user: str = ROOT) -> None:
    target = world.target(member)
    if target is not None:
        name = world.client()
        world.spawn(world.clients.do(name, target, request, world.login(user)), name)


WORKLOAD: Mapping[str, Callable[..., None]] = {
    each.__name__: each
    for each in (
        put,
        flood,
        get,
        peek,
        read_all,
        delete,
        swap,
        put_both,
        compact,
        lease,
        revoke,
        watch,
    )
}
