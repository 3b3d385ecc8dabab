"""Each figure of the runtime arrives in the Summary and in the metrics, under upstream's name."""

import asyncio
import os
from unittest.mock import ANY

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.cri.runtime_client import RuntimeCallError
from podling.node.kubelet.planning.eviction_thresholds import SIGNALS
from podling.node.kubelet.volumes import node_mounts
from tests.node.kubelet.builders import pod
from tests.node.kubelet.csi.storage_node import StorageNode
from tests.node.kubelet.virtual_node import EPOCH, UNAVAILABLE, now, on_virtual_node

START = "2026-01-01T00:00:00Z"
MEMORY = {"usageBytes": 1, "workingSetBytes": 2, "rssBytes": 3}


def values(**numbers):
    return {name: {"value": number} for name, number in numbers.items()}


def used(cores: int):
    stamp = {"timestamp": EPOCH * 10**9}
    return {
        "cpu": stamp | values(usage_core_nano_seconds=cores * round(now()) * 10**9),
        "memory": stamp
        | values(
            usage_bytes=1,
            working_set_bytes=2,
            rss_bytes=3,
            page_faults=4,
            major_page_faults=5,
            available_bytes=6,
        ),
    }


def shown(cores: int):
    return {
        "startTime": START,
        "cpu": {
            "time": START,
            "usageCoreNanoSeconds": cores * 6 * 10**9,
            "usageNanoCores": cores * 10**9,
        },
        "memory": {
            "time": START,
            **MEMORY,
            "pageFaults": 4,
            "majorPageFaults": 5,
            "availableBytes": 6,
        },
    }


async def measured(node, **fields):
    """Run a pod that uses three cores, of which its container uses two."""
    await node.run(pod(**fields))
    (sandbox,), app = node.runtime.sandboxes.values(), node.runtime.container("web", "app")
    attributes = {"id": app.id, "metadata": app.config.metadata, "labels": app.config.labels}
    own = {"attributes": attributes, "writable_layer": values(used_bytes=7, inodes_used=8)}
    interface = {"name": "eth0", **values(rx_bytes=1, rx_errors=2, tx_bytes=3, tx_errors=4)}
    network = {"timestamp": EPOCH * 10**9, "default_interface": interface}

    def pods(request):
        assert request.filter.label_selector == {"io.kubernetes.pod.uid": node.uid}
        linux = used(3) | {
            "containers": [own | used(2)],
            "process": values(process_count=9),
            "network": network,
        }
        return cri.ListPodSandboxStatsResponse(
            stats=[
                {
                    "attributes": {"id": sandbox.id, "metadata": sandbox.config.metadata},
                    "linux": linux,
                },
                {},
            ]
        )

    node.wire.answers["ListPodSandboxStats"] = pods
    node.wire.answers["ListContainerStats"] = lambda _: cri.ListContainerStatsResponse(
        stats=[own | used(2), own]
    )
    return node.kubelet._stats


@on_virtual_node
async def test_the_summary(node) -> None:
    stats = await measured(
        node,
        volumes=[{"name": "v", "emptyDir": {}}],
        volumeMounts=[{"name": "v", "mountPath": "/v"}],
    )
    node.runtime.say("web", "app", "hello")
    summary = await stats.summary()
    (found,), machine = summary["pods"], summary["node"]
    (volume,), logs = found["volume"], found["containers"][0]["logs"]
    interface = {"name": "eth0", "rxBytes": 1, "rxErrors": 2, "txBytes": 3, "txErrors": 4}
    layer = {"usedBytes": 7, "inodesUsed": 8}
    assert logs["inodesUsed"] == volume["inodesUsed"] + 1
    assert found == shown(3) | {
        "podRef": {"name": "web", "namespace": "default", "uid": node.uid},
        "containers": [shown(2) | {"name": "app", "rootfs": layer, "logs": logs}],
        "process_stats": {"process_count": 9},
        "network": {"time": START, **interface, "interfaces": [interface]},
        "volume": [volume | {"name": "v"}],
        "ephemeral-storage": {key: layer[key] + logs[key] + volume[key] for key in layer},
    }
    (own,) = machine["systemContainers"]
    assert (machine["nodeName"], machine["startTime"], own["name"], summary["windowSeconds"]) == (
        "node-1",
        START,
        "kubelet",
        1,
    )
    assert {key: machine["memory"][key] - own["memory"][key] for key in MEMORY} == MEMORY
    assert [
        machine["cpu"][key] - own["cpu"][key] for key in ("usageNanoCores", "usageCoreNanoSeconds")
    ] == [3 * 10**9, 18 * 10**9]
    parts = [own["cpu"], own["memory"], *map(machine.get, ("cpu", "memory", "fs", "rlimit"))]
    assert {part["time"] for part in parts} == {"2026-01-01T00:00:06Z"}
    disk = machine["fs"]
    assert disk.keys() == {
        "time",
        "availableBytes",
        "capacityBytes",
        "inodes",
        "inodesFree",
        *layer,
    }
    assert 2**20 < disk["usedBytes"] + disk["availableBytes"] <= disk["capacityBytes"]
    assert disk["inodesUsed"] + disk["inodesFree"] <= disk["inodes"]
    assert min(own["memory"]["rssBytes"], machine["memory"]["availableBytes"]) > 2**24


@on_virtual_node
async def test_a_summary_is_reused_briefly_and_measured_twice_after_a_pause(node) -> None:
    stats = await measured(node)
    await asyncio.sleep(6 - now())
    for pause in (0, 0, 4, 1, 89, 90):
        await asyncio.sleep(pause)
        assert (await stats.summary())["pods"][0]["cpu"]["usageNanoCores"] == 3 * 10**9
    assert node.wire.times("ListPodSandboxStats") == [6, 7, 12, 101, 191, 192]


@pytest.mark.parametrize("cgroup_parent", ["", "/shared"])
@on_virtual_node
async def test_a_pod_without_its_own_cgroup_is_the_sum_of_its_containers(
    node, cgroup_parent
) -> None:
    await node.start(cgroup_parent=cgroup_parent)
    stats = await measured(node)
    if not cgroup_parent:
        del node.wire.answers["ListPodSandboxStats"]
    (found,) = (await stats.summary())["pods"]
    assert (found["cpu"], found["memory"]) == (shown(2)["cpu"], {"time": START, **MEMORY})
    assert found["podRef"] == {"name": "web", "namespace": "default", "uid": node.uid}
    assert len(found["containers"]) == 1


def samples(text: str) -> dict[str, str]:
    """Return the samples, after checking that exactly the totals are counters."""
    found = dict(line.split(" ", 1) for line in text.splitlines() if not line.startswith("#"))
    for name in (each.partition("{")[0] for each in found):
        is_total = name.endswith(("_total", "_evictions"))
        assert f"# TYPE {name} {'counter' if is_total else 'gauge'}\n" in text
        assert f"# HELP {name} None" not in text
    return found


@on_virtual_node
async def test_the_metrics(node) -> None:
    stats, stamp = await measured(node), round((EPOCH + now() + 1) * 1000)
    of_pod = '{namespace="default",pod="web"}'
    of_app = '{container="app",' + of_pod[1:]
    basic = samples(await stats.resource_metrics())
    assert basic == {
        "node_cpu_usage_seconds_total": ANY,
        "node_memory_working_set_bytes": ANY,
        f"pod_cpu_usage_seconds_total{of_pod}": f"18.0 {stamp}",
        f"pod_memory_working_set_bytes{of_pod}": f"2 {stamp}",
        f"container_cpu_usage_seconds_total{of_app}": f"12.0 {stamp}",
        f"container_memory_working_set_bytes{of_app}": f"2 {stamp}",
        f"container_start_time_seconds{of_app}": f"{EPOCH}.0",
        "resource_scrape_error": "0",
    }
    assert samples(await stats.kubelet_metrics()) == {
        **{f'kubelet_evictions{{eviction_signal="{signal}"}}': "0" for signal in SIGNALS},
        'kubelet_node_name{node="node-1"}': "1",
        "kubelet_running_pods": "1",
        'kubelet_running_containers{container_state="running"}': "1",
    }
    machine = dict(samples(await stats.cadvisor_metrics()).items() ^ basic.items())
    assert {name.partition("=")[0]: int(value) for name, value in machine.items()} == {
        "machine_cpu_cores{boot_id": os.cpu_count(),
        "machine_memory_bytes{boot_id": os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"),
    }
    counter = {"name": "a_total", "label_values": ['"\n'], "value": {"value": 1}, "fraction": 0.5}
    gauges = [{"name": name, "metric_type": cri.GAUGE} for name in ("b", "unknown")]
    node.wire.answers |= {
        "ListMetricDescriptors": cri.ListMetricDescriptorsResponse(
            descriptors=[{"name": name, "label_keys": ["k"]} for name in ("a_total", "b")]
        ),
        "ListPodSandboxMetrics": cri.ListPodSandboxMetricsResponse(
            pod_metrics=[{"metrics": [counter], "container_metrics": [{"metrics": gauges}]}]
        ),
    }
    assert samples(await stats.cadvisor_metrics()) == machine | {
        r'a_total{k="\"\n"}': "1.5",
        "b{}": "0.0",
    }
    node.wire.answers["ListPodSandboxMetrics"] = UNAVAILABLE
    with pytest.raises(RuntimeCallError):
        await stats.cadvisor_metrics()


@on_virtual_node
async def test_claims_and_volumes_in_memory_are_listed_but_are_no_ephemeral_storage(node) -> None:
    await StorageNode(node).claim(csi={"driver": "shared.podling.io"})
    (disk := node.directory / "volumes/shared.podling.io/data").mkdir(parents=True)
    volumes = [
        {"name": "memory", "emptyDir": {"medium": "Memory"}},
        {"name": "claim", "persistentVolumeClaim": {"claimName": "data"}},
    ]
    mounts = [{"name": each["name"], "mountPath": f"/{each['name']}"} for each in volumes]
    try:
        stats = await measured(node, volumes=volumes, volumeMounts=mounts)
        (own := node.directory / f"kubelet/pods/{node.uid}/volumes/memory/file").write_text("x")
        (found,) = (await stats.summary())["pods"]
    finally:
        node_mounts.release_node(node.directory / "kubelet")
    memory, claim = found["volume"]
    assert (memory["name"], memory["usedBytes"] > 0) == ("memory", True)
    assert (
        found["ephemeral-storage"]["usedBytes"] == 7 + found["containers"][0]["logs"]["usedBytes"]
    )
    figures = "availableBytes", "capacityBytes", "usedBytes", "inodes", "inodesFree", "inodesUsed"
    assert claim == dict.fromkeys(figures, ANY) | {
        "name": "claim",
        "time": "2026-01-01T00:00:06Z",
        "pvcRef": {"name": "data", "namespace": "default"},
    }
    assert (await stats.kubelet_metrics()).count('persistentvolumeclaim="data"') == 6
    of_driver = disk.rename(disk.with_name("kubernetes.io~csi"))
    assert "persistentvolumeclaim" not in await stats.kubelet_metrics()
    (link := own.parent.with_name("claim")).unlink()
    link.symlink_to(of_driver)
    assert "persistentvolumeclaim" not in await stats.kubelet_metrics()


@on_virtual_node
async def test_many_pods_are_measured_with_one_call_and_finished_ones_do_not_run(node) -> None:
    stats = await measured(node, restartPolicy="Never")
    node.wire.answers["ListPodSandboxStats"] = cri.ListPodSandboxStatsResponse(
        stats=[{"attributes": {"metadata": {"uid": uid}}} for uid in ("1", "other")]
    )
    for count, labels in ((10, [1] * 10), (11, [0])):
        node.wire.calls.clear()
        assert list(await stats.of_pods([pod(uid=str(n)) for n in range(count)])) == ["1"]
        assert [len(call[2].filter.label_selector) for call in node.wire.calls] == labels
    node.runtime.exit("web", "app")
    await asyncio.sleep(5)
    assert stats.running_pods() == []
