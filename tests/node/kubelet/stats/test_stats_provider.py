"""What Prometheus finds of a real process."""

import json
import shutil
from pathlib import Path

import aiohttp
import pytest
from prometheus_client.parser import text_string_to_metric_families

from podling.kube import kinds
from podling.kube.objects.volumes import BIND_COMPLETED
from tests.node.kubelet.builders import pod, shell
from tests.node.kubelet.node_harness import Node

MIB = 1024 * 1024
BOOT = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
WORKING_SET = "container_memory_working_set_bytes"
COUNTS_IO = Path("/proc/self/io").exists()


async def get(node: Node, path: str) -> str:
    assert node.kubelet is not None
    tls = node.certificates.client_context(node.certificates.api_server)
    url = f"https://127.0.0.1:{node.kubelet.port}{path}"
    async with aiohttp.ClientSession() as session, session.get(url, ssl=tls) as answer:
        assert answer.content_type == ("text/plain" if "metrics" in path else "application/json")
        return await answer.text()


async def scrape(node: Node, path: str) -> dict[str, float]:
    """The samples of the container `app` of the pod `web`."""
    families = text_string_to_metric_families(await get(node, path))
    wanted = {"namespace": "default", "pod": "web", "container": "app"}.items()
    return {
        s.name: s.value for each in families for s in each.samples if wanted <= s.labels.items()
    }


@pytest.mark.ci
async def test_usage_has_the_names_of_the_kubelet_and_of_cadvisor(real: Node) -> None:
    script = "head -c 2M /dev/urandom >file; dd if=/dev/urandom bs=30M count=1 | sleep 600"
    await real.create(pod(container=shell(script, resources={"limits": {"memory": "64Mi"}})))

    async def filled() -> bool:
        return (await scrape(real, "/metrics/cadvisor")).get(WORKING_SET, 0) > 30 * MIB

    await real.until(filled, "the memory to be used")
    brief, detailed = [await scrape(real, f"/metrics/{kind}") for kind in ("resource", "cadvisor")]
    for found in (brief, detailed):
        assert 30 * MIB < found[WORKING_SET] < 40 * MIB
        assert found["container_cpu_usage_seconds_total"] > 0
    assert "container_fs_usage_bytes" not in brief
    assert "container_fs_writes_bytes_total" in detailed or not COUNTS_IO
    assert json.loads(await get(real, "/stats/summary"))["node"]["nodeName"] == "node-1"
    assert brief["container_start_time_seconds"] == detailed["container_start_time_seconds"]
    assert detailed["container_spec_memory_limit_bytes"] == 64 * MIB
    assert 2 * MIB <= detailed["container_fs_usage_bytes"] < 3 * MIB
    assert f'machine_cpu_cores{{boot_id="{BOOT}",' in await get(real, "/metrics/cadvisor")


@pytest.mark.release
async def test_a_claim_has_the_figures_of_its_file_system(real: Node, tmp_path: Path) -> None:
    size, modes = {"storage": "1Gi"}, {"accessModes": ["ReadWriteOnce"]}
    claim = {
        "metadata": {"name": "data", "annotations": {BIND_COMPLETED: "yes"}},
        "spec": {**modes, "resources": {"requests": size}, "volumeName": "disk"},
    }
    claim = await real.client.create(kinds.PERSISTENT_VOLUME_CLAIM, claim, "default")
    spec = {**modes, "capacity": size, "hostPath": {"path": str(tmp_path)}}
    spec["claimRef"] = {key: claim["metadata"][key] for key in ("name", "namespace", "uid")}
    await real.client.create(kinds.PERSISTENT_VOLUME, {"metadata": {"name": "disk"}, "spec": spec})
    container = shell("sleep 600", volumeMounts=[{"name": "v", "mountPath": str(tmp_path)}])
    volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]
    for name in ("web", "other"):
        await real.create(pod(name=name, container=container, volumes=volumes))
        await real.until_running(name)
    stats, total = json.loads(await get(real, "/stats/summary")), shutil.disk_usage(tmp_path).total
    (volume,) = stats["pods"][0]["volume"]
    assert volume["pvcRef"] == {"name": "data", "namespace": "default"}
    assert volume["capacityBytes"] == total
    assert stats["pods"][0]["ephemeral-storage"]["usedBytes"] < MIB
    sample = 'kubelet_volume_stats_capacity_bytes{namespace="default",persistentvolumeclaim="data"}'
    assert (await get(real, "/metrics")).count(f"{sample} {total}\n") == 1
