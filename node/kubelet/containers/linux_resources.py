"""Converts resource requests and limits to and from CRI messages. Pure."""

from podling.kube.objects import quantity
from podling.kube.objects.meta import Object
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.containers.node_facts import NodeFacts
from podling.node.kubelet.planning import resources
from podling.node.kubelet.planning.resources import CPU_PERIOD, LinuxResources

MEMORY_REQUEST = "podling.io/memory-request"
"""The container annotation with the memory request in bytes, for which CRI has no field."""


def of_sandbox(pod: Object, facts: NodeFacts) -> cri.LinuxContainerResources:
    found = message(resources.of_pod(pod))
    found.unified["pids.max"] = str(facts.pod_pids_limit) if facts.pod_pids_limit > 0 else "max"
    return found


def add_to(config: cri.ContainerConfig, pod: Object, spec: Object, facts: NodeFacts) -> None:
    """Add the resource settings of the container `spec` to its CRI configuration."""
    wanted = resources.of_container(pod, spec)
    memory = quantity.parse(facts.allocatable.get("memory", "0")).value()
    config.linux.resources.CopyFrom(message(wanted))
    config.linux.resources.oom_score_adj = resources.oom_score_adj(pod, spec, memory)
    config.annotations[MEMORY_REQUEST] = str(wanted.memory_request)


def message(wanted: LinuxResources) -> cri.LinuxContainerResources:
    return cri.LinuxContainerResources(
        cpu_shares=wanted.cpu_shares,
        cpu_quota=wanted.cpu_quota,
        cpu_period=CPU_PERIOD,
        memory_limit_in_bytes=wanted.memory_limit,
        memory_swap_limit_in_bytes=wanted.memory_limit,  # Memory and swap together: no swap.
    )


def reported(status: cri.ContainerStatus) -> LinuxResources | None:
    """Return the resources that a container actually has, or None if the runtime does not say."""
    if not status.resources.HasField("linux"):
        return None
    has = status.resources.linux
    return LinuxResources(
        has.cpu_shares,
        max(0, has.cpu_quota),
        max(0, has.memory_limit_in_bytes),
        int(status.annotations.get(MEMORY_REQUEST, "0")),
    )
