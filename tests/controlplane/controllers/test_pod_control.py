"""What mutating admission sees of the pods that controllers create."""

import pytest

from podling.controlplane.controllers.pod_control import pod_from_template
from podling.kube import kinds
from podling.kube.objects import meta
from tests.controlplane.apiserver.admission.dynamic.hooks import applying, bound, policy, rule
from tests.controlplane.bench import on_bench, refusal
from tests.controlplane.controllers.world import World, running
from tests.manifests import an_owner, owner_reference
from tests.twin import objects as a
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


def test_a_pod_takes_only_labels_annotations_and_finalizers_from_its_template() -> None:
    owner = a.meta(an_owner("Job"), namespace="shop")
    own = {"name": "web-x", "namespace": "shop", "generateName": "web-"}
    own["ownerReferences"] = [owner_reference(owner)]
    for copied in ({}, {"labels": a.WEB, "annotations": {"a": "b"}, "finalizers": a.HOLD}):
        template = {"metadata": copied | {"name": "x", "namespace": "y"}, "spec": a.pod_spec()}
        expected = {"apiVersion": "v1", "kind": "Pod", "metadata": own | copied}
        assert pod_from_template(owner, template, "web-x") == expected | {"spec": a.pod_spec()}


async def test_a_refusal_names_a_stateful_pod_but_only_the_prefix_of_another(cluster) -> None:
    async def are_reported() -> bool:
        listed = (await cluster.get(kinds.REPLICA_SET, "web"))["status"].get("conditions", [])
        return {each["message"] for each in listed + await cluster.list(kinds.EVENT)} >= {
            f'pods "web-" {why}',
            f'Error creating: pods "web-" {why}',
            f'create Pod web-0 in StatefulSet web failed error: pods "web-0" {why}',
        }

    refused = {"priorityClassName": "absent"}
    why = "is forbidden: no PriorityClass with name absent was found"
    await cluster.make(kinds.REPLICA_SET, replica_set(1, pods=refused))
    await cluster.make(kinds.STATEFUL_SET, stateful_set(1, pods=refused))
    await cluster.until("the condition and the Events say why", are_reported)


@on_bench("replicaset")
def test_only_a_refusal_by_a_terminating_namespace_is_no_failure(bench) -> None:
    causes = {"details": {"causes": [{"reason": "Other"}, {"reason": "NamespaceTerminating"}]}}
    for code, expected in ((403, set()), (422, {"Warning FailedCreate: Error creating: no"})):
        bench.link.answers["POST pods"] = code, refusal(code)[1] | causes
        bench.create(a.meta(replica_set(1), name=f"web-{code}"))
        assert set(bench.told) == expected
