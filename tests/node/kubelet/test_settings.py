"""Each setting of a kubelet, and each fact about its runtime, has its effect."""

# ruff: noqa: ASYNC240 - on virtual time, a blocking call delays nothing

import asyncio
import json
import os
from pathlib import Path
from unittest.mock import ANY

import pytest

from podling.kube import kinds
from podling.kube.objects import quantity
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.housekeeping.image_gc import ImagePolicy
from podling.node.kubelet.housekeeping.log_rotation import LogPolicy
from podling.node.kubelet.planning.eviction_thresholds import EvictionPolicy
from tests.node.kubelet.builders import pod
from tests.node.kubelet.virtual_node import UNAVAILABLE, now, on_virtual_node

APP = "spec.containers{app}"


async def condition(node, kind: str = "Ready", after: float = 0) -> str:
    await asyncio.sleep(after)
    conditions = (await node.client.get(kinds.NODE, "node-1"))["status"]["conditions"]
    return next(
        f"{c['status']} {c['reason']}: {c['message']}" for c in conditions if c["type"] == kind
    )


@on_virtual_node
async def test_settings_reach_the_node(node) -> None:
    node.runtime.capabilities = json.dumps({"levels": {"process": ["network_policies"]}})
    await node.start(
        addresses=("192.0.2.1",),
        port=7,
        labels={"a": "b"},
        provider_id="p://1",
        max_pods=9,
        version="v1.2.3",
        reserved={"cpu": quantity.parse("500m"), "memory": quantity.parse("1Ti")},
        status_interval=15,
    )
    await asyncio.sleep(20)
    found = await node.client.get(kinds.NODE, "node-1")
    status, info, labels = found["status"], found["status"]["nodeInfo"], found["metadata"]["labels"]
    assert found["spec"].items() >= {"providerID": "p://1", "podCIDR": "10.1.0.0/24"}.items()
    assert status["capacity"] == node.config.capacity | {"pods": "9"}
    assert status["allocatable"] == status["capacity"] | {"cpu": "3500m", "memory": "0"}
    assert status["addresses"] == [
        {"type": "InternalIP", "address": "192.0.2.1"},
        {"type": "Hostname", "address": "node-1"},
    ]
    assert status["daemonEndpoints"] == {"kubeletEndpoint": {"Port": 7}}
    assert {
        (c["lastTransitionTime"][-3:], c["lastHeartbeatTime"][-3:]) for c in status["conditions"]
    } == {("00Z", "15Z")}
    assert info == {
        "architecture": labels["kubernetes.io/arch"],
        "operatingSystem": "linux",
        "kernelVersion": os.uname().release,
        "bootID": Path("/proc/sys/kernel/random/boot_id").read_text().strip(),
        "containerRuntimeVersion": "memory://0.1.0",
        "kubeletVersion": "v1.2.3",
        "kubeProxyVersion": "",
        "machineID": info["systemUUID"],
        "systemUUID": ANY,
        "osImage": info["osImage"] or None,
    }
    lasting = {"a": "b", "kubernetes.io/hostname": "node-1", "podling.io/isolation": "process"}
    for prefix in ("kubernetes.io", "beta.kubernetes.io"):
        lasting |= {f"{prefix}/os": "linux", f"{prefix}/arch": info["architecture"]}
    assert [value for _, value in labels.items() ^ lasting.items()] == ["true"]

    await node.stop()
    node.runtime.capabilities = "{}"
    await node.start()
    assert (await node.client.get(kinds.NODE, "node-1"))["metadata"]["labels"] == lasting


@on_virtual_node
async def test_settings_reach_the_sandbox_and_the_container(node) -> None:
    await node.start(
        cluster_dns=("192.0.2.53",),
        cluster_domain="test",
        machine_address="192.0.2.9",
        cgroup_parent="/pods",
        pod_pids_limit=1,
        unsafe_sysctls=("kernel.msg*",),
        settle_time=7,
        event_delay=3,
    )
    Path(node.config.resolv_conf).write_text("search corp")
    context = {
        "sysctls": [{"name": "kernel.msgmax", "value": "1"}],
        "seccompProfile": {"type": "Localhost", "localhostProfile": "p"},
    }
    await node.run(pod(securityContext=context), 2)
    assert not await node.events()
    assert [(await node.status(3))["containerStatuses"][0]["ready"] for _ in "ab"] == [False, True]
    (request,) = node.wire.requests("CreateContainer")
    sandbox, config = request.sandbox_config, request.config
    assert sandbox == node.wire.requests("RunPodSandbox")[0].config
    assert sandbox.dns_config == cri.DNSConfig(
        servers=["192.0.2.53"],
        searches=["default.svc.test", "svc.test", "test", "corp"],
        options=["ndots:5"],
    )
    assert (sandbox.linux.cgroup_parent, sandbox.linux.resources.unified) == (
        "/pods",
        {"pids.max": "1"},
    )
    assert (
        config.linux.security_context.seccomp.localhost_ref == f"{node.directory}/kubelet/seccomp/p"
    )
    assert "192.0.2.9\thost.podling.internal" in Path(config.mounts[-1].host_path).read_text()
    assert config.image == cri.ImageSpec(
        image="app:1", user_specified_image="app:1", image_ref="app:1"
    )
    assert config.annotations["io.kubernetes.container.restartCount"] == "0"
    context["sysctls"][0]["name"] = "kernel.sem"
    status = await node.run(pod(name="other", securityContext=context))
    assert (status["reason"], status["message"]) == (
        "SysctlForbidden",
        'Pod was rejected: forbidden sysctl: "kernel.sem" not allowlisted',
    )


@on_virtual_node
async def test_a_node_says_why_it_is_not_ready(node) -> None:
    down, ready = "False KubeletNotReady: ", "True KubeletReady: kubelet is posting ready status"
    node.wire.answers["UpdateRuntimeConfig"] = UNAVAILABLE
    await node.start()
    assert (
        await condition(node) == down + "the container runtime refused UpdateRuntimeConfig: broken"
    )
    node.wire.answers = {"Status": cri.StatusResponse()}
    assert await condition(node, after=10) == down + "the container runtime is not ready"
    assert not node.kubelet.ready.is_set()
    no_network = [
        {"type": "RuntimeReady", "status": True},
        {"type": "NetworkReady", "reason": "r", "message": "m"},
    ]
    for answer, why in (
        (UNAVAILABLE, "broken"),
        (cri.StatusResponse(), "it reports not ready"),
        (cri.StatusResponse(status={"conditions": no_network}), "r: m"),
    ):
        node.wire.answers.clear()
        assert await condition(node, after=10) == ready
        node.wire.answers["Status"], node.runtime.pod_cidr = answer, ""
        assert await condition(node, after=6) == f"{down}the container runtime is down: {why}"
    assert node.runtime.pod_cidr == "10.1.0.0/24"


@on_virtual_node
async def test_with_an_external_network_pods_start_before_the_network_works(node) -> None:
    node.wire.answers["Status"] = cri.StatusResponse(
        status={"conditions": [{"type": "RuntimeReady", "status": True}]}
    )
    await node.start(external_network=True, pod_cidr="", addresses=("192.0.2.1",))
    status = await node.run(pod(hostNetwork=True))
    assert (status["phase"], status["podIP"]) == ("Running", "192.0.2.1")
    assert (await condition(node)).startswith("False")


@on_virtual_node
async def test_a_weak_node_says_what_it_and_its_pods_lack(node) -> None:
    levels = {"process": ["namespaces", "own_ports", "cluster_dns"]}
    node.runtime.capabilities = json.dumps(
        {
            "levels": levels,
            "mount_namespace": "none",
            "mount_namespace_reason": "A",
            "cgroup_reason": "B",
        }
    )
    await node.create(kinds.NODE, "node-1", spec={"podCIDR": "10.1.0.0/24"})
    token = {"name": "kube-api-access-x"}
    status = await node.run(
        pod(
            dnsConfig={"nameservers": [f"192.0.2.{n}" for n in "123"]},
            hostname="h",
            volumes=[token | {"emptyDir": {}}],
            volumeMounts=[token | {"mountPath": "/t"}],
        )
    )
    assert [
        (e.partition(":")[0], e.rpartition(" ")[2]) for e in await node.events() if APP not in e
    ] == [
        ("Normal ClusterFolderNotHidden", "A"),
        ("Normal CgroupsUnavailable", "B"),
        ("Warning FieldsNotApplied", "dnsConfig"),
        ("Warning PortsShared", "doctor"),
        ("Normal ServiceAccountNotMounted", "server"),
        ("Warning DNSConfigForming", "apply"),
        ("Normal ResolverNotMounted", "doctor"),
    ]
    assert not node.runtime.container("web", "app").config.mounts
    assert [
        (c["status"], c["reason"])
        for c in status["conditions"]
        if c["type"] == "podling.io/Isolated"
    ] == [("False", "Process")]


@pytest.mark.parametrize(
    ("lacking", "code", "told"),
    [
        ("supplemental_groups", 1, 1),
        ("supplemental_groups", 0, 0),
        ("", 1, 0),
        ("supplemental_groups namespaces", 1, 0),
    ],
)
@on_virtual_node
async def test_a_failure_for_lack_of_user_ids_is_explained_once(node, lacking, code, told) -> None:
    node.runtime.capabilities = json.dumps({"levels": {"sandboxed": lacking.split()}})
    await node.run(pod())
    for text in ("chown: /data: Invalid argument", "another failure"):
        node.runtime.say("web", "app", text)
        node.runtime.exit("web", "app", code)
        await asyncio.sleep(5)
    events = [
        e for e in (await node.client.list(kinds.EVENT)).items if e["reason"] == "MissingUserIDs"
    ]
    assert [(e["type"], e["count"], e["involvedObject"]["fieldPath"]) for e in events] == [
        ("Warning", 1, APP)
    ] * told


PULLING = 'Normal Pulling: Pulling image "a"'
PULLED = 'Normal Pulled: Successfully pulled image "a" in 250ms (250ms including waiting). '
PULLED += "Image size: 9 bytes."
NEVER = 'Container image "a" is not present with pull policy of Never'


@pytest.mark.parametrize(
    ("policy", "notes", "events", "waiting"),
    [
        ("Always", {}, [PULLING, PULLED], None),
        ("Never", {}, ['Normal Pulled: Container image "a" already present on machine'], None),
        (
            "Never",
            None,
            [f"Warning ErrImageNeverPull: {NEVER}", "Warning Failed: Error: ErrImageNeverPull"],
            {"reason": "ErrImageNeverPull", "message": NEVER},
        ),
        (
            "IfNotPresent",
            None,
            [
                PULLING,
                'Warning Failed: Failed to pull image "a": broken',
                "Warning Failed: Error: ErrImagePull",
            ],
            {"reason": "ErrImagePull", "message": "broken"},
        ),
        (
            "IfNotPresent",
            {"pulled-with": "x"},
            [PULLING],
            {
                "reason": "ErrImagePull",
                "message": 'image "a" was pulled with credentials that this pod does not have',
            },
        ),
        (
            "Always",
            {"not-pulled-again": "R"},
            [
                PULLING,
                "Warning NotPortable: This would fail on Kubernetes: "
                '"a" has the pull policy Always: R',
                PULLED,
            ],
            None,
        ),
        (
            "Never",
            {"runs-on-node": "R"},
            [
                'Warning ImageNotPulled: Image "a" cannot be pulled, '
                "so its command runs on this node: R"
            ],
            None,
        ),
        (
            "Never",
            {"stand-in": "P", "other-version": "R"},
            [
                'Normal Pulled: P of this node stands in for image "a"',
                'Warning StandInVersion: A stand-in runs for image "a": R',
            ],
            None,
        ),
    ],
)
@on_virtual_node
async def test_what_the_runtime_says_about_an_image(node, policy, notes, events, waiting) -> None:
    spec = {"image": "a", "annotations": {f"podling.io/{k}": v for k, v in (notes or {}).items()}}
    node.wire.answers["ImageStatus"] = cri.ImageStatusResponse(
        image=None if notes is None else {"size": 9, "spec": spec}
    )
    node.wire.answers["PullImage"] = UNAVAILABLE if notes is None else None
    node.wire.delays["PullImage"] = 0.25
    status = await node.run(pod(image="a", imagePullPolicy=policy))
    assert status["containerStatuses"][0]["state"].get("waiting") == waiting
    assert [
        e.replace(f" {APP}", "") for e in await node.events() if not e.endswith(" app")
    ] == events
    assert all(r.sandbox_config.hostname == "web" for r in node.wire.requests("PullImage"))


@on_virtual_node
async def test_an_invalid_image_name_is_refused(node) -> None:
    waiting = (await node.run(pod(image="a::b")))["containerStatuses"][0]["state"]["waiting"]
    text = 'Failed to apply default image tag "a::b": couldn\'t parse image name "a::b": '
    text += "invalid reference format"
    assert waiting == {"reason": "InvalidImageName", "message": text}
    assert await node.events() == [
        f"Warning InspectFailed {APP}: {text}",
        f"Warning Failed {APP}: Error: InvalidImageName",
    ]


@pytest.mark.parametrize("lenient", [True, False])
@on_virtual_node
async def test_only_a_lenient_node_allows_what_fails_on_kubernetes(node, lenient) -> None:
    await node.start(lenient=lenient)
    await node.create(kinds.CONFIG_MAP, "c", data={"k": "v"})
    await node.run(
        pod(
            container={"securityContext": {"capabilities": {"add": ["cap_kill", "CHOWN"]}}},
            volumes=[{"name": "v", "configMap": {"name": "c"}}, {"name": "e", "emptyDir": {}}],
            volumeMounts=[
                {"name": "v", "mountPath": "/v/"},
                {"name": "e", "mountPath": "/v/a/b/c"},
            ],
        )
    )
    config = node.runtime.container("web", "app").config
    assert config.linux.security_context.capabilities.add_capabilities == ["cap_kill"] * lenient + [
        "CHOWN"
    ]
    text = "This would fail on Kubernetes: containerd ignores the capability cap_kill; omit CAP_"
    assert await node.events(kind="Warning") == [f"Warning NotPortable {APP}: {text}"] * lenient
    assert Path(config.mounts[0].host_path, "a/b/c").is_dir()


@on_virtual_node
async def test_a_shutdown_gives_ordinary_and_then_critical_pods_their_share(node) -> None:
    node.runtime.stubborn.add("app")
    await node.run(
        pod(name="vital", priorityClassName="system-cluster-critical", priority=2 * 10**9)
    )
    await node.run(pod())
    await node.kubelet.shutdown.run()
    assert [
        (round(t), r.container_id, r.timeout)
        for t, name, r in node.wire.calls
        if name == "StopContainer"
    ] == [(10, "container-4", 20), (30, "container-2", 10)]
    assert round(now()) == 40
    status, text = (
        await node.status(name="vital"),
        "Pod was terminated in response to imminent node shutdown.",
    )
    assert (status["phase"], status["reason"], status["message"]) == ("Failed", "Terminated", text)
    assert [
        (c["status"], c["reason"], c["message"])
        for c in status["conditions"]
        if c["type"] == "DisruptionTarget"
    ] == [("True", "TerminationByKubelet", text)]
    assert await condition(node) == "False KubeletNotReady: node is shutting down"
    assert (await node.run(pod(name="late")))["reason"] == "NodeShutdown"
    node.kubelet.shutdown.cancel()
    assert (await condition(node, after=0.1)).startswith("True")
    await node.stop()
    await node.start()
    assert await node.status(1, "vital") == status


def store_images(node, *images) -> dict:
    stored = {each["id"]: each | {"size": 1} for each in images}
    node.wire.answers |= {
        "ListImages": lambda _: cri.ListImagesResponse(images=stored.values()),
        "RemoveImage": lambda r: stored.pop(r.image.image) and cri.RemoveImageResponse(),
        "ImageFsInfo": cri.ImageFsInfoResponse(
            image_filesystems=[{"fs_id": {"mountpoint": str(node.directory)}}]
        ),
    }
    return stored


@pytest.mark.parametrize(("threshold", "removed_at"), [(-1, 40), (100, 50)])
@on_virtual_node
async def test_unused_images_go_when_they_are_old_and_sooner_on_a_full_disk(
    node, threshold, removed_at
) -> None:
    await node.start(
        image_gc=ImagePolicy(threshold, -1, minimum_age=15, maximum_age=25, interval=10)
    )
    node.wire.answers["ImageFsInfo"] = UNAVAILABLE
    await node.run(pod(), 15)
    assert await node.events(kind="Warning") == ["Warning ImageGCFailed: broken"]
    stored = store_images(
        node,
        {"id": "idle"},
        {"id": "pinned", "pinned": True},
        {"id": "used", "repo_tags": ["app:1"]},
    )
    await asyncio.sleep(50)
    assert (list(stored), node.wire.times("RemoveImage")) == (["pinned", "used"], [removed_at])
    assert bool(await node.events("FreeDiskSpaceFailed")) == (threshold < 100)


@pytest.mark.ci
@pytest.mark.parametrize(
    ("signal", "kind", "resource", "evicted_at"),
    [
        ("memory.available", "MemoryPressure", "memory", [20, 30]),
        ("pid.available", "PIDPressure", "pids", [20, 30]),
        ("nodefs.available", "DiskPressure", "ephemeral-storage", [30, 40]),
    ],
)
@on_virtual_node
async def test_pressure_removes_images_and_then_one_pod_in_each_round(
    node, signal, kind, resource, evicted_at
) -> None:
    for name in ("web", "other"):
        await node.run(pod(name=name))
    await node.stop()
    much = {"value": 2**30}
    used = {"cpu": {}, "memory": {"working_set_bytes": much}, "process": {"process_count": much}}
    used["containers"] = [
        {"attributes": {"metadata": {"name": "app"}}, "writable_layer": {"used_bytes": much}}
    ]
    stats = [
        {"attributes": {"metadata": s.config.metadata}, "linux": used}
        for s in node.runtime.sandboxes.values()
    ]
    node.wire.answers["ListPodSandboxStats"] = cri.ListPodSandboxStatsResponse(stats=stats)
    store_images(node, {"id": "idle"})
    policy = EvictionPolicy({}, {signal: "7Ei"}, {signal: 5}, max_pod_grace_period=4)
    await node.start(eviction=policy, image_gc=ImagePolicy(99, minimum_age=0))
    assert (await condition(node, kind, 1)).startswith("True")
    status = await node.status(35)
    assert node.wire.times("StopContainer") == evicted_at
    assert {r.timeout for r in node.wire.requests("StopContainer")} == {4}
    assert f"Warning {status['reason']}: {status['message']}" in await node.events("Evicted")
    assert await node.events("EvictionThresholdMet") == [
        f"Warning EvictionThresholdMet: Attempting to reclaim {resource}"
    ]


@on_virtual_node
async def test_a_full_log_is_rotated_unless_the_runtime_cannot_reopen_it(node) -> None:
    await node.start(log_rotation=LogPolicy(max_size=4, max_files=3, interval=10))
    await node.run(pod())
    log = Path(node.runtime.container("web", "app").status.log_path)

    def reopen(request):
        assert request.container_id == "container-2"
        if round(now()) == 30:
            return UNAVAILABLE
        log.touch()
        return cri.ReopenContainerLogResponse()

    node.wire.answers["ReopenContainerLog"] = reopen
    for text in ("abc", "d", "", "efgh", "ijkl", ""):
        await asyncio.sleep(10)
        log.write_text(log.read_text() + text)
        os.utime(log, (now(), now()))
    assert node.wire.times("ReopenContainerLog") == [10, 30, 40, 50, 60]
    assert {p.name: p.read_text() for p in log.parent.iterdir()} == {
        "0.log": "",
        "0.log.20260101-000050": "efgh",
        "0.log.20260101-000100": "ijkl",
    }
