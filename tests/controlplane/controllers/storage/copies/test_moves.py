"""Moves lose nothing, and a recovery loses only what came after the copy."""

import asyncio

import pytest

from podling.controlplane.controllers.storage.copies.needs import Fitness
from podling.kube import kinds
from podling.kube.objects import meta, volumes
from podling.kube.objects.volume_state import ANNOTATION, Request, State
from podling.tools.simulate.cluster.scenarios import specs
from tests.controlplane.controllers.simulated import events
from tests.controlplane.controllers.storage.copies.operated import (
    age,
    operated,
    others,
    pods_on,
    recorded_copy,
    writes_on,
)

pytestmark = pytest.mark.ci

DATA = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
NO_IMAGE = Fitness({"app": "the image cannot be pulled"})


@operated()
async def test_a_drain_finishes_only_when_the_new_machine_has_all_of_the_data(operator):
    owner, (holder, _), uid = operator.owner, others(operator), meta.uid(operator.volume())
    drives = operator.disks.drives

    await operator.drain(owner)

    assert [*drives[holder].folders.values()] == [*operator.writers.written.values()]
    assert (operator.owner, meta.uid(operator.volume())) == (holder, uid)
    claim = operator.user.state.get(kinds.PERSISTENT_VOLUME_CLAIM, "wal")
    assert meta.annotations(claim)[volumes.SELECTED_NODE] == holder
    await writes_on(operator, holder, 3)
    await operator.until("the old place is freed", lambda: not drives[owner].folders, 10)
    assert (drives[owner].aside, operator.record().holder != "") == ([], True)
    assert events(operator.user, "data", "VolumeMoved")


@pytest.mark.parametrize(
    ("of_owner", "of_holder", "is_fit"),
    [
        (Fitness(), NO_IMAGE, False),
        (Fitness(mapped=("app",)), Fitness(unmapped=("app",)), False),
        (NO_IMAGE, NO_IMAGE, True),
    ],
)
@operated()
async def test_a_drain_skips_a_machine_that_cannot_provide_the_images_of_the_pods(
    operator, of_owner, of_holder, is_fit
):
    owner, (holder, third), drives = operator.owner, others(operator), operator.disks.drives
    drives[owner].fitness, drives[holder].fitness = of_owner, of_holder
    await operator.drain(owner)
    assert operator.owner == (holder if is_fit else third)


@operated()
async def test_an_eviction_from_a_node_that_is_not_cordoned_moves_nothing(operator):
    owner, generation = operator.owner, operator.record().generation
    await operator.user.evict(meta.name(pods_on(operator, owner)[0]))
    await asyncio.sleep(20)
    assert (operator.owner, operator.record().generation) == (owner, generation)


@pytest.mark.parametrize(
    ("obstacle", "reason"),
    [
        ("cordoned", "is cordoned"),
        ("busy", "Insufficient cpu"),
        ("full", "is full"),
        ("pressed", "its disk is nearly full"),
        ("tainted", "a taint that they do not tolerate"),
        ("no image", "the image cannot be pulled"),
        ("off", "does not answer"),
        ("other pod", "the pod other still uses the volume"),
    ],
)
@operated(nodes=2, max_nodes=2)
async def test_a_drain_that_cannot_move_a_volume_leaves_it_usable_on_its_node(
    operator, obstacle, reason
):
    owner, holder, user = operator.owner, operator.record().holder, operator.user
    (pod,) = pods_on(operator, owner)
    operator.disks.drives[holder].is_full = obstacle == "full"
    operator.disks.drives[holder].is_up = obstacle != "off"
    await user.change(kinds.NODE, holder, unschedulable=obstacle == "cordoned")
    if key := {"pressed": "node.kubernetes.io/disk-pressure", "tainted": "gpu"}.get(obstacle):
        await user.change(kinds.NODE, holder, taints=[{"key": key, "effect": "NoExecute"}])
    if obstacle == "no image":
        operator.disks.drives[holder].fitness = NO_IMAGE
    if obstacle == "busy":
        await user.create(kinds.POD, "large", specs.pod(cpu="3950m", nodeName=holder))
    if obstacle == "other pod":
        both = [*DATA, {"name": "wal", "persistentVolumeClaim": {"claimName": "wal"}}]
        await user.create(kinds.POD, "other", specs.pod(volumes=both))
        await asyncio.sleep(3)

    await user.change(kinds.NODE, owner, unschedulable=True)
    await user.evict(meta.name(pod))
    await operator.until("it is gone", lambda: not user.state.get(kinds.POD, meta.name(pod)), 40)

    assert (operator.owner, operator.record().state) == (owner, State.OPEN)
    assert reason in operator.record().failure
    await operator.bring_back(owner)
    await operator.until("it runs again", lambda: user.ready("db"), 20)


@pytest.mark.parametrize("is_written", [True, False])
@operated(deploys=False)
async def test_a_drain_does_not_move_the_volume_of_a_pod_that_writes_to_a_host_path(
    operator, is_written
):
    await operator.user.create(kinds.PERSISTENT_VOLUME_CLAIM, "data", specs.claim())
    spec = specs.pod(volumes=[*DATA, {"name": "host", "hostPath": {"path": "/srv"}}])
    mount = {"name": "host", "mountPath": "/srv", "readOnly": not is_written}
    spec["containers"][0]["volumeMounts"] = [mount]
    await operator.user.create(kinds.POD, "db", spec)
    await operator.until("it has a copy", lambda: operator.record().holder)
    owner = operator.owner

    await operator.drain(owner)

    assert (operator.owner == owner) == is_written


@operated(deploys=False)
async def test_an_ephemeral_volume_does_not_block_the_move_of_the_other_volumes_of_its_pod(
    operator,
):
    await operator.user.create(kinds.PERSISTENT_VOLUME_CLAIM, "data", specs.claim())
    scratch = {"name": "tmp", "ephemeral": {"volumeClaimTemplate": {"spec": specs.claim()}}}
    await operator.user.create(kinds.POD, "db", specs.pod(volumes=[*DATA, scratch]))
    await operator.until("it has a copy", lambda: operator.record().holder)
    holder = operator.record().holder
    assert operator.volume("db-tmp") and not operator.record("db-tmp").identity

    await operator.drain(operator.owner)

    assert operator.owner == holder


@operated(deploys=False, nodes=2, max_nodes=2)
async def test_a_drain_does_not_move_two_members_of_a_stateful_set_to_the_same_node(operator):
    claims = [{"metadata": {"name": "data"}, "spec": specs.claim()}]
    spec = specs.workload("db", replicas=2, volumeClaimTemplates=claims)
    await operator.user.create(kinds.STATEFUL_SET, "db", spec)
    await operator.user.until_status(kinds.STATEFUL_SET, "db", availableReplicas=2)
    await asyncio.sleep(5)

    await operator.drain("node-1")

    failures = {operator.record(f"data-db-{n}").failure for n in (0, 1)}
    assert failures == {"", "node-2 has another member of the same StatefulSet"}


@operated(deploys=False, nodes=2, max_nodes=2)
async def test_a_drain_moves_only_one_of_two_pods_to_a_node_with_room_for_one(operator):
    user = operator.user
    await user.change(kinds.NODE, "node-2", unschedulable=True)
    await user.create(kinds.POD, "large", specs.pod(cpu="2", nodeName="node-2"))
    for name in "ab":
        await user.create(kinds.PERSISTENT_VOLUME_CLAIM, name, specs.claim())
        own = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
        template = specs.template(name, cpu="1500m", volumes=own)
        await user.create(kinds.DEPLOYMENT, name, specs.selecting(name, template=template))
        await operator.until("it has a copy", lambda name=name: operator.record(name).holder)
    await operator.bring_back("node-2")

    await operator.drain("node-1")

    await operator.bring_back("node-1")
    await operator.until("both run", lambda: user.ready("a") and user.ready("b"), 20)
    assert sorted(bool(operator.record(name).failure) for name in "ab") == [False, True]


@operated()
async def test_a_move_takes_all_volumes_of_a_pod_to_the_requested_node(operator):
    owner, (holder, third) = operator.owner, others(operator)
    assert await operator.request(Request.MOVE, owner) == ""
    assert "has the node node-9" in await operator.request(Request.MOVE, "node-9")
    operator.disks.drives[third].is_full = True
    pods = pods_on(operator, owner)
    assert "is full" in await operator.request(Request.MOVE, third)
    assert pods_on(operator, owner) == pods
    operator.disks.drives[third].is_full = False

    assert await operator.request(Request.MOVE, third) == ""

    await writes_on(operator, third, 3)
    await asyncio.sleep(5)
    assert len(operator.disks.drives[third].folders) == 2
    assert operator.record().holder in (owner, holder)


@operated()
async def test_volumes_of_one_workload_move_together_while_it_is_scaled_to_zero(operator):
    _, third = others(operator)
    await operator.user.change(kinds.DEPLOYMENT, "db", replicas=0)
    await asyncio.sleep(40)
    assert await operator.request(Request.MOVE, third) == ""
    await operator.user.change(kinds.DEPLOYMENT, "db", replicas=1)
    await writes_on(operator, third, 5)


@operated(deploys=False)
async def test_a_pod_without_a_controller_blocks_a_volume_move_but_not_the_removal_of_its_machine(
    operator,
):
    await operator.user.create(kinds.PERSISTENT_VOLUME_CLAIM, "data", specs.claim())
    await operator.user.create(kinds.POD, "db", specs.pod(volumes=DATA))
    await operator.until("it has a copy", lambda: operator.record().holder)
    holder = operator.record().holder

    assert "nothing would replace the pod db" in await operator.request(Request.MOVE, holder)
    assert await operator.request(Request.EVACUATE) == ""
    assert operator.owner == holder


@operated()
async def test_the_volumes_of_a_pod_that_is_pinned_by_node_name_do_not_move(operator):
    owner, user = operator.owner, operator.user
    await user.change(kinds.DEPLOYMENT, "db", template={"spec": {"nodeName": owner}})
    await asyncio.sleep(10)

    assert "names the node" in await operator.request(Request.EVACUATE)

    await writes_on(operator, owner, 10)


@operated()
async def test_removing_a_machine_after_a_clean_shutdown_loses_no_writes(operator):
    owner, (holder, _) = operator.owner, others(operator)
    await operator.down(owner)
    await operator.bring_back(owner)
    await writes_on(operator, owner, 5)
    await operator.down(owner)
    await asyncio.sleep(30)
    assert (operator.owner, operator.record().state) == (owner, State.COMPLETE)

    await operator.remove(owner)

    await writes_on(operator, holder, 120)
    await operator.bring_back(owner)
    await operator.until("it is set aside", lambda: len(operator.disks.drives[owner].aside) == 2)
    assert operator.writers.lost == []


@operated()
async def test_the_volume_of_a_lost_machine_waits_until_the_user_recovers_it(operator):
    owner, (holder, _) = operator.owner, others(operator)
    await operator.until_copied()
    await asyncio.sleep(10)
    operator.power_off(owner)
    last = [*operator.writers.written.values()]
    assert "is a member" in await operator.request(Request.RECOVER)
    await operator.remove(owner)
    await asyncio.sleep(120)
    assert operator.owner == owner

    assert await operator.request(Request.RECOVER) == ""

    await writes_on(operator, holder)
    assert all(operator.writers.lost)
    await operator.bring_back(owner)
    await operator.until("it is set aside", lambda: operator.disks.drives[owner].aside == last)
    await recorded_copy(operator)


@operated(nodes=2, max_nodes=2)
async def test_a_volume_can_be_recovered_when_only_one_machine_is_left(operator):
    owner, holder = operator.owner, operator.record().holder
    operator.power_off(owner)
    await operator.remove(owner)

    assert await operator.request(Request.RECOVER) == ""

    await writes_on(operator, holder, 120)
    await operator.until("it says why", lambda: "no other machine" in operator.record().problem, 9)


@pytest.mark.parametrize("rejoins", [False, True])
@operated(nodes=2, max_nodes=2)
async def test_after_a_restore_the_volume_of_a_missing_machine_can_start_from_its_copy(
    operator, rejoins
):
    owner, before, user = operator.owner, operator.record(), operator.user
    operator.power_off(owner)
    await operator.remove(owner)
    for volume in user.state.of(kinds.PERSISTENT_VOLUME):
        patch = {"metadata": {"annotations": {ANNOTATION: None}}}
        await user.client.patch(kinds.PERSISTENT_VOLUME, meta.name(volume), patch)
    await asyncio.sleep(70)
    assert operator.record().holder == before.holder
    moment = user.clock() - age(operator)
    assert moment - 1 < operator.record().moment <= moment

    if rejoins:
        await operator.bring_back(owner)
    else:
        assert await operator.request(Request.RECOVER) == ""

    await writes_on(operator, owner if rejoins else before.holder, 120)
    await asyncio.sleep(10)
    assert operator.record().state is State.OPEN


@operated(deploys=False)
async def test_the_cpu_requests_of_finished_jobs_do_not_add_up_to_block_a_move(operator):
    await operator.user.create(kinds.PERSISTENT_VOLUME_CLAIM, "data", specs.claim())
    for name in "ab":
        job = specs.job()
        job["template"]["spec"] = specs.pod(cpu="3", restartPolicy="Never", volumes=DATA)
        await operator.user.create(kinds.JOB, name, job)
        await operator.user.until_condition(kinds.JOB, name, "Complete")
    owner = operator.owner

    await operator.drain(owner)

    assert (operator.owner != owner, operator.record().failure) == (True, "")


@operated()
async def test_a_machine_that_rejoins_gets_its_volumes_back(operator):
    owner = operator.owner
    operator.power_off(owner)
    await operator.remove(owner)
    await asyncio.sleep(120)

    await operator.bring_back(owner)

    await writes_on(operator, owner, 60)
    await operator.until_copied()
