"""What the runtime is asked to create, and why a container is refused."""

import asyncio
import json
from dataclasses import replace
from itertools import pairwise
from pathlib import Path

import pytest

from podling.kube import kinds
from podling.node import lasting_volumes, real_images
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.hollow import HollowProber
from podling.node.kubelet.probes.prober import Answer
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.virtual_node import UNAVAILABLE, now, on_virtual_node

COMMAND = {"exec": {"command": ["a"]}}


@on_virtual_node
async def test_a_container_that_cannot_be_configured_is_not_created_and_says_why(node):
    await node.start()
    device = {"volumeDevices": [{"name": "v", "devicePath": "/dev/v"}]}
    for name, fields, text in (
        (
            "root",
            {"securityContext": {"runAsNonRoot": True, "runAsUser": 0}},
            "container's runAsUser breaks",
        ),
        (
            "needy",
            {"container": {"envFrom": [{"secretRef": {"name": "s"}}]}},
            'secret "s" not found',
        ),
        (
            "raw",
            {"container": device, "volumes": [{"name": "v", "emptyDir": {}}]},
            'volume "v" is not a block',
        ),
    ):
        await node.api.store(kinds.POD, pod(name=name, uid=name, **fields))
        await asyncio.sleep(0.1)
        assert f"Error: {text}" in "".join(await node.events("Failed"))
    waiting = (await node.status(0, "needy"))["containerStatuses"][0]["state"]["waiting"]
    assert waiting == {"reason": "CreateContainerConfigError", "message": 'secret "s" not found'}
    assert not node.wire.requests("CreateContainer")


@pytest.mark.parametrize("lenient", [True, False])
@on_virtual_node
async def test_a_strict_node_sets_pod_ip_but_no_binary_variables_or_nested_files(node, lenient):
    await node.start(lenient=lenient)
    await node.create(kinds.CONFIG_MAP, "c", data={"A": "a"}, binaryData={"B": "Yg=="})
    mounts = [{"name": "v", "mountPath": "/v"}, {"name": "v", "mountPath": "/v/f", "subPath": "A"}]
    real = container_spec(image="a@sha256:" + "1" * 64, envFrom=[{"configMapRef": {"name": "c"}}])
    await node.run(pod(containers=[real, container_spec("program")]), 0.5)
    names = [
        {each.key for each in r.config.envs} & {"A", "B", "POD_IP"}
        for r in node.wire.requests("CreateContainer")
    ]
    assert names == [{"A", "B", "POD_IP"} if lenient else {"A", "POD_IP"}, {"POD_IP"}]

    await node.stop()
    node.runtime.capabilities = json.dumps({"mount_namespace": "none"})  # So nothing is mounted.
    await node.run(
        pod(name="web2", volumes=[{"name": "v", "configMap": {"name": "c"}}], volumeMounts=mounts),
        0.5,
    )
    outer, inner = (Path(m.host_path) for m in node.runtime.container("web2", "app").config.mounts)
    assert ((outer / "f").is_file(), inner.is_relative_to(outer)) == (lenient, True)
    assert [each.partition("Kubernetes: ")[2] for each in await node.events("NotPortable")] == [
        "variables come from binaryData of ConfigMap c",
        "the file /v/f is mounted inside a ConfigMap or Secret",
    ] * lenient


@on_virtual_node
async def test_the_runtime_learns_which_volumes_last_and_that_a_real_image_ran_before(node):
    image = "a@sha256:" + "1" * 64
    path = node.directory.resolve() / "data"
    path.mkdir()
    await node.run(
        pod(
            image=image,
            volumes=[{"name": "v", "hostPath": {"path": str(path)}}],
            volumeMounts=[{"name": "v", "mountPath": "/v"}],
        )
    )
    node.runtime.exit("web", "app")
    await asyncio.sleep(1)
    notes = lasting_volumes.annotations({"/v": str(path)})
    expected = [
        cri.ImageSpec(image=image, user_specified_image=image, annotations=notes | more)
        for more in ({}, {real_images.ANNOTATION: "true"})
    ]
    assert [each.image for each in node.wire.requests("ImageStatus")] == expected
    created = [each.config.image.annotations for each in node.wire.requests("CreateContainer")]
    assert created == [each.annotations for each in expected]
    assert (node.directory / f"logs/pods/default_web_{node.uid}/app").is_dir()


@on_virtual_node
async def test_a_start_whose_answer_was_lost_is_not_repeated(node):
    node.wire.answers["StartContainer"] = UNAVAILABLE
    await node.run(pod(), 0.5)
    node.runtime.container("web", "app").status.state = cri.CONTAINER_RUNNING
    assert (await node.status(5))["containerStatuses"][0]["ready"]
    assert (node.wire.times("CreateContainer"), node.wire.times("RemoveContainer")) == ([0], [])


@on_virtual_node
async def test_a_debugger_cannot_target_a_container_that_has_ended(node):
    await node.run(
        pod(containers=[container_spec(), container_spec("other")], restartPolicy="Never")
    )
    node.runtime.exit("web", "app")
    await asyncio.sleep(1)
    added = {"spec": {"ephemeralContainers": [container_spec("debug", targetContainerName="app")]}}
    await node.client.patch(kinds.POD, "web", added, "default", subresource="ephemeralcontainers")
    assert "unable to find target container app" in str(await node.status(0.5))


@on_virtual_node
async def test_hooks_and_probes_go_to_the_pod_s_address_and_their_doubts_become_events(node):
    asked = []

    class Doubtful(HollowProber):
        async def ask(self, question, target, timeout):
            asked.append(
                (round(now()), target.container_id, target.spec["name"], target.address, timeout)
            )
            return Answer(True, "moved", warning=True, unportable="odd")

        run_hook = ask

    node.parts = replace(node.parts, prober=Doubtful)
    await node.run(pod(startupProbe=COMMAND, lifecycle={"postStart": COMMAND, "preStop": COMMAND}))
    await node.delete()
    target = "container-2", "app", "10.1.0.2"
    assert asked == [(0, *target, 600), (0, *target, 1), (5, *target, 30)]
    assert await node.events(kind="Warning") == [
        "Warning NotPortable spec.containers{app}: This would fail on Kubernetes: odd",
        "Warning ProbeWarning spec.containers{app}: Startup probe warning: moved",
    ]


@on_virtual_node
async def test_containers_with_very_many_variables_start_in_steps_that_others_overtake(node):
    await node.start()
    await node.create(kinds.CONFIG_MAP, "many", data={f"k{n}": "v" for n in range(3000)})
    sources = [{"prefix": prefix, "configMapRef": {"name": "many"}} for prefix in "AB"]
    for name, count in (("large", 2), ("larger", 2), ("small", 1)):
        fields = {"container": {"envFrom": sources[:count]}}
        await node.api.store(kinds.POD, pod(name=name, uid=name, **fields))
    await asyncio.sleep(5)
    created = node.wire.requests("CreateContainer")
    assert [len(each.config.envs) // 1000 for each in created] == [3, 6, 6]
    steps = [at for at, call, _ in node.wire.calls if call in ("CreateContainer", "StartContainer")]
    assert [later - at > 0.05 for at, later in pairwise(steps)] == [False, True, True, True, True]
