"""What a kubelet does without being told, and with the settings that resemble each other."""

import asyncio
from pathlib import Path

from podling.kube import kinds
from podling.kube.objects import quantity
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.config import KubeletConfig
from tests.node.kubelet.builders import (
    pod,
)
from tests.node.kubelet.steps import (
    mounting,
    served,
    variables,
)
from tests.node.kubelet.virtual_node import on_virtual_node


@on_virtual_node
async def test_a_node_has_upstream_s_port_and_heartbeats(node):
    unset = KubeletConfig("n", "", *[Path()] * 6)
    await node.start(lease_renew_interval=unset.lease_renew_interval)
    await asyncio.sleep(319)
    status = (await node.client.get(kinds.NODE, "node-1"))["status"]
    lease = (await node.client.get(kinds.LEASE, "node-1", "kube-node-lease"))["spec"]
    assert status["daemonEndpoints"] == {"kubeletEndpoint": {"Port": 10250}}
    assert {each["lastHeartbeatTime"][11:19] for each in status["conditions"]} == {"00:05:00"}
    assert (lease["leaseDurationSeconds"], lease["renewTime"][11:19]) == (40, "00:05:10")
    assert node.wire.times("ListPodSandbox")[-2:] == [0, 300]
    assert node.wire.times("Status")[-2:] == [310, 315]


@on_virtual_node
async def test_a_pod_gets_the_documented_process_limit_domain_and_leniency(node):
    await node.run(pod(container={"securityContext": {"capabilities": {"add": ["CAP_KILL"]}}}))
    config = node.wire.requests("RunPodSandbox")[0].config
    assert config.linux.resources.unified == {"pids.max": "4096"}
    assert (config.dns_config.servers, config.dns_config.searches[-1]) == (
        ["10.1.0.1"],
        "cluster.local",
    )
    assert await node.events("NotPortable")


@on_virtual_node
async def test_pods_are_admitted_to_and_told_of_what_is_allocatable(node):
    await node.start(reserved={"cpu": quantity.parse("1")})
    await node.run(
        pod(env=[{"name": "K", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}}])
    )
    assert variables(node)["K"] == "3"
    assert (await node.run(pod(name="big", requests={"cpu": "4"})))["reason"] == "OutOfcpu"


@on_virtual_node
async def test_the_hidden_directory_is_no_host_path(node):
    await node.start(hidden_directory=node.directory / "keys")
    await node.run(pod(**mounting(hostPath={"path": f"{node.directory}/keys/a"})), 0.5)
    assert "pods may not see" in (await node.events("FailedMount"))[0]
    assert not (node.directory / "keys").exists()


@on_virtual_node
async def test_var_log_leads_to_the_node_s_own_logs(node):
    await node.run(pod(**mounting(hostPath={"path": "/var/log/pods"})))
    mount = node.runtime.container("web", "app").config.mounts[0]
    assert mount.host_path == f"{node.directory}/logs/pods"


@on_virtual_node
async def test_a_container_is_created_from_the_id_of_the_image_that_was_checked(node):
    node.wire.answers["ImageStatus"] = lambda r: cri.ImageStatusResponse(
        image={"id": f"id-{r.image.image}"}
    )
    await node.run(pod(**mounting(image={"reference": "data:1"})))
    config = node.runtime.container("web", "app").config
    assert (config.image.image_ref, config.mounts[0].image.image) == ("id-app:1", "id-data:1")


@on_virtual_node
async def test_usage_counts_from_a_container_s_start_and_from_its_sandbox_s_creation(node):
    api = served(node)
    node.wire.delays = dict.fromkeys(("RunPodSandbox", "CreateContainer", "StartContainer"), 1)
    await node.run(pod())
    own = {"attributes": {"id": "container-2", "metadata": {"name": "app"}}}
    whole = {
        "attributes": {"id": "sandbox-1", "metadata": {"uid": node.uid}},
        "linux": {"containers": [own]},
    }
    node.wire.answers["ListPodSandboxStats"] = cri.ListPodSandboxStatsResponse(stats=[whole])
    first, second = await asyncio.gather(api.stats.summary(), api.stats.summary())
    assert first is second
    (found,) = first["pods"]
    assert [each["startTime"][-3:] for each in (found, *found["containers"])] == ["01Z", "03Z"]
