"""A joining replica becomes a learner of a real store, one at a time."""

import grpc.aio
import pytest

from podling.cluster.machines.roster import TryAgain
from podling.operate.agent.store_members import StoreMembers
from tests.controlplane.store.members import Members
from tests.podling.cluster.served import closed_port, machines


@pytest.fixture(autouse=True)
def closed_peer_port():
    """The store calls its learner there."""
    with closed_port(machines()[0].address, machines()[0].replica.peer_port):
        yield


async def test_a_learner_is_added_once_and_holds_up_the_next_until_it_is_removed(tmp_path):
    a, b, _ = machines()
    members = Members(tmp_path)
    (server,) = await members.start(1, listen=True)
    async with grpc.aio.insecure_channel(members.endpoint(server)) as channel:
        store = StoreMembers(channel)
        try:
            assert await store.role() == "leader"
            member_id = await store.add_learner(a)
            await store.promote_learners()  # It has not started, so it would cost the quorum.
            assert await store.add_learner(a) == member_id
            assert not await store.has_started(a) and not await store.has_started(b)
            await store.check_no_other_learner(a)
            with pytest.raises(TryAgain, match=f"the replica at {a.address}, which joined before"):
                await store.check_no_other_learner(b)
            with pytest.raises(TryAgain, match="the replica that joined before"):
                await store.add_learner(b)
            for _ in range(2):
                await store.remove(a)
            await store.check_no_other_learner(b)
        finally:
            await members.stop(server)
        assert await store.role() == "down"
        with pytest.raises(TryAgain, match="the store"):
            await store.remove(a)
