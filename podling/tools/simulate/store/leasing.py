"""A simulated client that holds a lease for a while and then lets it expire."""

import asyncio

from podling.controlplane.store import requests as rq
from podling.tools.simulate.store.member import Member
from podling.tools.simulate.store.world import World


async def hold_lease(
    world: World, name: str, member: Member, number: int, ttl: int, key: bytes, keep: float
) -> None:
    """Grant a lease, attach a key, keep it alive for `keep` seconds, then let it expire.

    The lease is renewed three times per TTL, on any member that responds.
    """
    granted = await world.clients.do(name, member, rq.LeaseGrantRequest(ttl, number))
    if granted is None:
        return
    world.clients.recorder.may_happen(f"{name}-expiry", rq.LeaseRevokeRequest(number))
    await world.clients.do(name, member, rq.PutRequest(key, name.encode(), lease=number))
    members = list(world.members.values())
    end = world.time.now + keep
    while world.time.now < end:
        await asyncio.sleep(granted.ttl / 3)
        renewed = await world.clients.do(name, member, rq.LeaseKeepAliveRequest(number))
        if renewed is None:
            member = members[member.number % len(members)]
        elif renewed.ttl == 0:
            return
