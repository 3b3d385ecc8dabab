"""Pods whose surroundings change: the cluster's time, the API server, the disk, or their spec."""

import asyncio
from dataclasses import replace
from pathlib import Path

import grpc
import pytest

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.node.kubelet.containers.references import VolumeError
from podling.node.kubelet.hollow import HollowEvictionManager
from podling.node.kubelet.planning.pod_view import Eviction, Halt
from podling.node.kubelet.volumes.claimed_volumes import ClaimedVolumes
from podling.tools.simulate.api_server import ADMIN
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.virtual_node import UNAVAILABLE, on_virtual_node

MOUNTS = [{"name": "v", "mountPath": "/v"}]


def volume(node, name: str = "v") -> Path:
    return node.directory / f"kubelet/pods/{node.uid}/volumes/{name}"


@on_virtual_node
async def test_advancing_the_cluster_ends_back_offs_deadlines_and_grace_periods(node) -> None:
    node.runtime.stubborn.add("app")
    await node.run(pod(activeDeadlineSeconds=500))
    clock = node.clock
    for _ in range(2):
        node.runtime.exit("web", "app", 1)
        await asyncio.sleep(1)
    for offset, running in ((5, []), (10, ["app"]), (500, ["app"]), (520, ["app"]), (530, [])):
        clock.move_to(offset)
        status = await node.status(1)
        assert node.runtime.running("web") == running
    assert [each.timeout for each in node.wire.requests("StopContainer")] == [30, 0]
    assert status["message"] == "Pod was active on the node longer than the specified deadline"


@on_virtual_node
async def test_a_pod_that_is_gone_leaves_no_task_timer_or_watch(node) -> None:
    def held():
        timers = [name for each in node.clock.timers for name, *_ in each.pending()]
        return timers, node.api.watches, [t for t in asyncio.all_tasks() if "pod/" in t.get_name()]

    await node.start(volume_delay=99)
    before = held()
    await node.create(kinds.CONFIG_MAP, "c")
    probe = {"exec": {"command": ["a"]}}
    await node.run(
        pod(
            activeDeadlineSeconds=500,
            readinessProbe=probe,
            volumeMounts=MOUNTS,
            volumes=[{"name": "v", "configMap": {"name": "c"}}],
        )
    )
    await node.client.delete(kinds.CONFIG_MAP, "c", "default")
    await asyncio.sleep(1)
    assert all(old != new for old, new in zip(before, held(), strict=True))
    await node.delete()
    assert held() == before
    assert not (
        node.kubelet._pods.knows(node.uid)
        or node.kubelet._status._reports
        or node.kubelet._cache.uids()
    )


@on_virtual_node
async def test_a_shorter_grace_period_overtakes_a_hook_and_spares_the_successor(node) -> None:
    node.runtime.stubborn.add("app")
    await node.run(pod(lifecycle={"preStop": {"sleep": {"seconds": 20}}}))
    await node.delete(1)
    await node.delete(0, grace_period_seconds=0)
    assert (await node.run(pod(), 30))["phase"] == "Running"
    assert node.wire.times("StopContainer") == [7]  # A grace period is at least one second.
    assert [each.config.metadata.uid for each in node.runtime.sandboxes.values()] == [node.uid]


@on_virtual_node
async def test_a_container_is_not_ready_until_the_runtime_confirms_that_it_runs(node) -> None:
    await node.run(pod(restartPolicy="Never"), 0.5)
    node.wire.answers["PodSandboxStatus"] = UNAVAILABLE
    node.runtime.exit("web", "app", notify=False)
    assert not (await node.status(3))["containerStatuses"][0]["ready"]
    node.wire.answers.clear()
    assert (await node.status(1))["phase"] == "Succeeded"


@on_virtual_node
async def test_the_next_kubelet_reruns_interrupted_jobs_and_removes_what_has_no_pod(node) -> None:
    node.runtime.stubborn.add("app")
    await node.run(
        pod(restartPolicy="OnFailure", volumeMounts=MOUNTS, volumes=[{"name": "v", "emptyDir": {}}])
    )
    for _ in range(2):
        async with node.kubelet.halt.held(Halt()):
            node.kubelet.halt.keep_halted()
            node.runtime.exit("web", "app", 0)
            await asyncio.sleep(1)
    await node.stop()
    paths = [
        node.directory / "kubelet/pods/gone",
        node.directory / "logs/pods/a_b_gone",
        volume(node) / "kept",
    ]
    for path in paths:
        path.mkdir()
    await node.start()
    assert (await node.status(2))["containerStatuses"][0]["restartCount"] == 1
    assert [path.exists() for path in paths] == [False, False, True]


@on_virtual_node
async def test_a_projected_volume_follows_its_pod_and_renews_its_token(node) -> None:
    await node.start(runtime_check_interval=3600)
    await node.create(kinds.SERVICE_ACCOUNT, "robot")
    items = [
        {"path": kind, "fieldRef": {"fieldPath": f"metadata.{kind}['a']"}}
        for kind in ("labels", "annotations")
    ]
    items.append(
        {"path": "cpu", "resourceFieldRef": {"containerName": "app", "resource": "requests.cpu"}}
    )
    sources = [
        {"serviceAccountToken": {"path": "token", "expirationSeconds": 600}},
        {"downwardAPI": {"items": items}},
    ]
    await node.run(
        pod(
            serviceAccountName="robot",
            requests={"cpu": "1"},
            volumeMounts=MOUNTS,
            volumes=[{"name": "v", "projected": {"sources": sources}}],
        )
    )
    first = (volume(node) / "token").read_text()
    for kind in ("labels", "annotations"):
        found = await node.client.patch(
            kinds.POD, "web", {"metadata": {kind: {"a": "b"}}}, "default"
        )
        await asyncio.sleep(1)
        assert (volume(node) / kind).read_text() == "b"
    found["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "2"
    await node.client.update(kinds.POD, found, subresource="resize")
    await asyncio.sleep(460)
    assert [(volume(node) / name).read_text() for name in ("token", "cpu")] == [first, "2"]
    await asyncio.sleep(20)
    assert (volume(node) / "token").read_text() != first


@on_virtual_node
async def test_only_a_debugger_waits_for_a_volume_that_only_it_uses(node) -> None:
    await node.run(pod(volumes=[{"name": "v", "secret": {"secretName": "s"}}]))
    added = {
        "ephemeralContainers": [
            container_spec("needy", volumeMounts=MOUNTS),
            container_spec("plain"),
        ]
    }
    await node.client.patch(
        kinds.POD, "web", {"spec": added}, "default", subresource="ephemeralcontainers"
    )
    status = await node.status(2)
    assert status["ephemeralContainerStatuses"][0]["state"] == {
        "waiting": {"reason": "ContainerCreating"}
    }
    assert node.runtime.running("web") == ["app", "plain"]
    await node.create(kinds.SECRET, "s", stringData={"k": "v"})
    await asyncio.sleep(2)
    assert (len(node.runtime.running("web")), (volume(node) / "k").read_text()) == (3, "v")


@pytest.mark.parametrize(
    ("fields", "warning"),
    [
        ({"nodeSelector": {"a": "b"}}, "NodeAffinity: Predicate"),
        (
            {"runtimeClassName": "c"},
            "FailedCreatePodSandBox: Failed to create pod sandbox: connection",
        ),
        (
            {"volumeMounts": MOUNTS, "volumes": [{"name": "v", "configMap": {"name": "c"}}]},
            "FailedMount: MountVolume.SetUp failed: connection refused",
        ),
        (
            {
                "imagePullSecrets": [{"name": "s"}],
                "container": {
                    "imagePullPolicy": "Always",
                    "envFrom": [{"configMapRef": {"name": "c"}}],
                },
            },
            "Failed spec.containers{app}: Error: connection refused",
        ),
    ],
)
@on_virtual_node
async def test_a_start_outlasts_an_api_server_that_is_away(node, fields, warning) -> None:
    node.parts = replace(node.parts, on_heartbeat=(beats := []).append)
    await node.start(lease_renew_interval=2, event_delay=4)
    await node.create(kinds.CONFIG_MAP, "c")
    await node.create(kinds.RUNTIME_CLASS, "c", handler="h")
    node.api.watch_delay = lambda: 0.5
    await node.run(pod(**fields), 0)
    node.api.down = True
    await asyncio.sleep(2.5)
    node.api.down = False
    status = await node.status(10)
    assert status["phase"] == ("Failed" if "nodeSelector" in fields else "Running")
    assert (await node.events(kind="Warning"))[0].startswith(f"Warning {warning}")
    assert beats[:3] == [True, False, True]


@on_virtual_node
async def test_an_image_that_proves_unusable_at_creation_counts_as_a_failed_pull(node) -> None:
    node.runtime.refuse("CreateContainer", UNAVAILABLE, "ErrImagePull: bad")
    await node.run(pod(), 35)
    assert node.wire.times("CreateContainer") == [0, 10, 30]
    assert await node.events("BackOff") == [
        'Normal BackOff spec.containers{app}: Back-off pulling image "app:1"'
    ]


@on_virtual_node
async def test_a_claim_must_be_bound_to_a_volume_that_is_bound_to_it(node) -> None:
    async def fails(why: str) -> None:
        with pytest.raises(
            VolumeError, match=rf"volumes=\[v\]: error processing PVC default/c: {why}"
        ):
            await ClaimedVolumes(node.client).read(
                pod(volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "c"}}])
            )

    await fails("failed to fetch PVC")
    size, modes = {"storage": "1"}, {"accessModes": ["ReadWriteOnce"]}
    await node.create(
        kinds.PERSISTENT_VOLUME_CLAIM,
        "c",
        spec=modes | {"resources": {"requests": size}, "volumeName": "p"},
    )
    await fails("PVC is not bound")
    bound = {
        "metadata": {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
        "status": {"phase": "Bound"},
    }
    for subresource in ("", "status"):
        await node.client.patch(
            kinds.PERSISTENT_VOLUME_CLAIM, "c", bound, "default", subresource=subresource
        )
    await node.create(
        kinds.PERSISTENT_VOLUME, "p", spec=modes | {"capacity": size, "hostPath": {"path": "/p"}}
    )
    await fails('persistentvolume "p" is not bound to claim "default/c"')


@on_virtual_node
async def test_no_container_is_shown_until_the_hook_of_one_has_returned(node) -> None:
    hooked = container_spec(lifecycle={"postStart": {"sleep": {"seconds": 8}}})
    status = await node.run(pod(containers=[container_spec("first"), hooked]))
    assert [list(each["state"]) for each in status["containerStatuses"]] == [["waiting"]] * 2
    assert (await node.status(5))["phase"] == "Running"


@on_virtual_node
async def test_a_volume_shows_a_change_that_its_watch_has_missed(node) -> None:
    await node.create(kinds.CONFIG_MAP, "c")
    await node.run(pod(volumeMounts=MOUNTS, volumes=[{"name": "v", "configMap": {"name": "c"}}]))
    node.api.down = True
    node.api.break_watches()
    direct = Client(node.api.transport(ADMIN), user_agent="test")
    await direct.patch(kinds.CONFIG_MAP, "c", {"data": {"k": "v"}}, "default")
    await asyncio.sleep(1)
    node.api.compact()
    node.api.down = False
    await asyncio.sleep(30)
    assert (volume(node) / "k").read_text() == "v"


@on_virtual_node
async def test_the_first_eviction_counts_and_a_pod_is_active_until_it_has_ended(node) -> None:
    given = []
    node.parts = replace(
        node.parts,
        eviction_manager=lambda *parts: given.extend(parts) or HollowEvictionManager(*parts),
    )
    node.runtime.stubborn.add("app")
    await node.run(pod())
    pods = given[1]
    assert pods.active() == pods.pods() == [pods.pod("default", "web")]
    await pods.evict("unknown", Eviction("A", "why"))
    await asyncio.gather(*(pods.evict(node.uid, Eviction(reason, "why", 3)) for reason in "BC"))
    assert (pods.active(), node.runtime.running("web"), len(pods.pods())) == ([], [], 1)
    assert (await node.status(1))["reason"] == "B"
    await node.delete()
    async with node.kubelet.halt.held(Halt()):
        await node.run(pod())
        assert not (pods.pods() or pods.knows(node.uid))
    assert pods.knows(node.uid)
    await node.stop()
    assert not pods.knows(node.uid)


@on_virtual_node
async def test_without_events_the_kubelet_sees_its_own_calls_effects_and_repeats_none(node) -> None:
    node.wire.answers |= {
        "GetContainerEvents": grpc.StatusCode.UNIMPLEMENTED,
        "ListContainers": UNAVAILABLE,
    }
    calls = "StopContainer", "RemoveContainer", "StopPodSandbox", "RemovePodSandbox"
    node.wire.delays = dict.fromkeys(calls, 0.01)
    await node.run(pod(), 0.1)
    for image in ("app:2", "app:3"):
        found = await node.client.get(kinds.POD, "web", "default")
        found["spec"]["containers"][0]["image"] = image
        await node.client.update(kinds.POD, found)
        await asyncio.sleep(0.1)
    await node.delete(0.1)
    assert [node.runtime.calls[each] for each in calls] == [3, 1, 1, 1]
    assert not await node.leftovers()


@on_virtual_node
async def test_a_failing_removal_of_an_old_container_backs_off(node) -> None:
    node.wire.answers["RemoveContainer"] = UNAVAILABLE
    await node.run(pod())
    for seconds in (5, 18):
        node.runtime.exit("web", "app")
        await asyncio.sleep(seconds)
    assert node.wire.times("RemoveContainer") == [20, 21, 23, 27]
