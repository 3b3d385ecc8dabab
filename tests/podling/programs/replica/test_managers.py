"""The scheduler and the controllers of two replicas that share a store."""

import asyncio
import contextlib
from dataclasses import replace
from random import Random

import pytest

from podling.cluster.config.timings import PROFILES
from podling.controlplane.apiserver.storage.fencing import FENCES
from podling.controlplane.controllers.manager import ControllerConfig
from podling.kube import kinds
from podling.kube.objects.errors import ApiError
from podling.programs.replica import managers
from podling.programs.replica.managers import Election, Managers, ManagersConfig
from tests.controlplane.apiserver.api import config_map, never
from tests.podling.controls.controlled import running_replicas

# A leader notices nothing for an hour, like one whose process is paused.
ASLEEP = replace(PROFILES["machines"], retry_period=3600, renew_deadline=7200, lease_duration=9000)
ROLES = [
    (managers.CONTROLLERS, managers.CONTROLLERS_LEASE),
    (managers.SCHEDULER, managers.SCHEDULER_LEASE),
]


@contextlib.asynccontextmanager
async def leading(replicas, number):
    """Run the managers of one replica, which take over at once as if the others had ended."""
    name = f"replica-{number}"
    election = Election(name, ASLEEP, has_ended=lambda _: True)
    config = ManagersConfig(
        ControllerConfig("10.0.0.0/16", controllers="namespace"), election=election
    )
    running = Managers(
        config, replicas.servers[number].core, lambda: replicas.now, Random(0), never
    )
    async with contextlib.AsyncExitStack() as stack:
        for component in running.components():
            stack.push_async_callback(component.stop)
            await component.start()
        async with asyncio.timeout(60):
            for _, lease in ROLES:
                while await fence_holder(replicas, lease) != name:  # noqa: ASYNC110
                    await asyncio.sleep(0.01)
        yield running


async def fence_holder(replicas, lease):
    found = (await replicas.storage.get(FENCES + lease.encode())).kv
    return found and found.value.decode()


@pytest.mark.ci
@pytest.mark.parametrize(("role", "lease"), ROLES, ids=["controllers", "scheduler"])
async def test_a_former_leader_cannot_write_though_it_has_not_noticed(role, lease):
    user = replace(role, groups=("system:masters",))
    async with running_replicas() as replicas, leading(replicas, 0) as first:
        former = first.client(user, lease)
        await former.create(kinds.CONFIG_MAP, config_map("a", {"by": "first"}), "default")
        async with leading(replicas, 1) as second:
            for write in (
                former.create(kinds.CONFIG_MAP, config_map("b"), "default"),
                former.patch(kinds.CONFIG_MAP, "a", {"data": {"by": "former"}}, "default"),
                former.delete(kinds.CONFIG_MAP, "a", "default"),
            ):
                with pytest.raises(ApiError, match=f"replica-0 does not hold the Lease {lease}"):
                    await write
            current = second.client(user, lease)
            found = await current.patch(
                kinds.CONFIG_MAP, "a", {"data": {"and": "second"}}, "default"
            )
            assert found["data"] == {"by": "first", "and": "second"}


async def test_a_leader_whose_fence_was_deleted_writes_it_again():
    user, lease = ROLES[0]
    async with running_replicas(1) as replicas, leading(replicas, 0) as leader:
        fence = (await replicas.storage.get(FENCES + lease.encode())).kv
        await replicas.storage.delete(fence.key, expected_revision=fence.mod_revision)
        client = leader.client(replace(user, groups=("system:masters",)), lease)
        await client.create(kinds.CONFIG_MAP, config_map("a"), "default")
        assert await fence_holder(replicas, lease) == "replica-0"
