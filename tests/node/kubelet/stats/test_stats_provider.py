"""What Prometheus finds of a real process."""

import aiohttp
from prometheus_client.parser import text_string_to_metric_families

from tests.node.kubelet.builders import pod
from tests.node.kubelet.node_harness import Node
from tests.node.kubelet.test_real_runtime import real, shell

__all__ = ["real"]

MIB = 1024 * 1024
WORKING_SET = "container_memory_working_set_bytes"


async def scrape(node: Node, path: str) -> dict[str, float]:
    """The samples of the container `app` of the pod `web`."""
    assert node.kubelet is not None
    tls = node.certificates.client_context(node.certificates.api_server)
    url = f"https://127.0.0.1:{node.kubelet.port}{path}"
    async with aiohttp.ClientSession() as session, session.get(url, ssl=tls) as answer:
        families = text_string_to_metric_families(await answer.text())
    wanted = {"namespace": "default", "pod": "web", "container": "app"}.items()
    return {
        s.name: s.value for each in families for s in each.samples if wanted <= s.labels.items()
    }


async def test_usage_has_the_names_of_the_kubelet_and_of_cadvisor(real: Node) -> None:
    script = "head -c 2M /dev/urandom >file; dd if=/dev/urandom bs=30M count=1 | sleep 600"
    await real.create(pod(shell(script, resources={"limits": {"memory": "64Mi"}})))

    async def filled() -> bool:
        return (await scrape(real, "/metrics/cadvisor")).get(WORKING_SET, 0) > 30 * MIB

    await real.until(filled, "the memory to be used")
    brief, detailed = [await scrape(real, f"/metrics/{kind}") for kind in ("resource", "cadvisor")]
    for found in (brief, detailed):
        assert 30 * MIB < found[WORKING_SET] < 40 * MIB
        assert found["container_cpu_usage_seconds_total"] > 0
    assert brief["container_start_time_seconds"] == detailed["container_start_time_seconds"]
    assert detailed["container_spec_memory_limit_bytes"] == 64 * MIB
    assert 2 * MIB <= detailed["container_fs_usage_bytes"] < 3 * MIB
