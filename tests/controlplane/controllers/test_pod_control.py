"""What mutating admission sees of the pods that controllers create."""

import pytest

from podling.kube import kinds
from podling.kube.objects import meta
from tests.controlplane.apiserver.admission.dynamic.hooks import applying, bound, policy, rule
from tests.controlplane.controllers.world import World, running
from tests.twin.objects import replica_set, stateful_set


async def mutate_pods(world: World, metadata: str) -> None:
    mutation = applying(f"Object{{metadata: Object.metadata{{{metadata}}}}}")
    (_, body), (_, binding) = bound(policy(rule("pods", operations="CREATE"), mutations=[mutation]))
    await world.client.create(kinds.MUTATING_ADMISSION_POLICY, body)
    await world.client.create(kinds.MUTATING_ADMISSION_POLICY_BINDING, binding)


async def until_replicas(world: World, kind: kinds.Kind, count: int) -> None:
    async def are_counted() -> bool:
        return bool((await world.get(kind, "web"))["status"]["replicas"] == count)

    await world.until("the pods are counted", are_counted)


@pytest.mark.parametrize(
    ("kind", "workload", "seen"),
    [(kinds.REPLICA_SET, replica_set(1), "none"), (kinds.STATEFUL_SET, stateful_set(1), "web-0")],
)
async def test_only_a_stateful_pod_has_a_name_yet(
    kind: kinds.Kind, workload: meta.Object, seen: str
) -> None:
    async with running() as world:
        await mutate_pods(world, "labels: {'seen': object.metadata.?name.orValue('none')}")
        await world.make(kind, workload)
        await until_replicas(world, kind, 1)
        [pod] = await world.list(kinds.POD)
        assert meta.labels(pod)["seen"] == seen


async def test_a_pod_that_admission_names_is_recognized() -> None:
    async with running() as world:

        async def is_reported() -> bool:
            return "Created pod: chosen" in str(await world.list(kinds.EVENT))

        await mutate_pods(world, "name: 'chosen'")
        await world.make(kinds.REPLICA_SET, replica_set(1))
        await world.until("the Event has the final name", is_reported)
        await until_replicas(world, kinds.REPLICA_SET, 1)
