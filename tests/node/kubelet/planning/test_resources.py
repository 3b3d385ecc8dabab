"""From requests and limits to the kernel's settings."""

import pytest

from podling.kube.objects.meta import Object
from podling.node.kubelet.planning import resources
from podling.node.kubelet.planning.resources import LinuxResources
from tests.node.kubelet.builders import container_spec, pod

GIB = 1024**3


@pytest.mark.parametrize(
    ("requests", "limits", "linux", "oom_score"),
    [
        ({}, {}, LinuxResources(2, 0, 0), 1000),
        ({"cpu": "250m"}, {"cpu": "1500m"}, LinuxResources(256, 150_000, 0), 999),
        ({"cpu": "1m", "memory": "1Gi"}, {"cpu": "2m"}, LinuxResources(2, 1000, 0), 750),
        ({"memory": "4Gi"}, {}, LinuxResources(2, 0, 0), 3),
        ({}, {"cpu": "1", "memory": "1Gi"}, LinuxResources(1024, 100_000, GIB), -997),
    ],
)
def test_a_container(
    requests: Object, limits: Object, linux: LinuxResources, oom_score: int
) -> None:
    spec = container_spec(resources={"requests": requests, "limits": limits})
    assert resources.of_container(pod(container=spec), spec) == linux
    assert resources.oom_score_adj(pod(container=spec), spec, 4 * GIB) == oom_score


def test_a_pod_weighs_as_its_containers_and_lends_them_its_limits() -> None:
    specs = [container_spec(name, resources={"requests": {"cpu": "1"}}) for name in "ab"]
    whole = pod(containers=[*specs], resources={"limits": {"memory": "1Gi"}})
    assert resources.of_pod(whole) == LinuxResources(2048, 0, GIB)
    assert resources.of_container(whole, specs[0]) == LinuxResources(1024, 0, GIB)


@pytest.mark.parametrize(
    ("requests", "limits", "linux"),
    [
        ({"cpu": "1"}, {"cpu": "2", "memory": "2Gi"}, LinuxResources(1280, 225_000, 3 * GIB)),
        ({"memory": "1Gi"}, {}, LinuxResources(256, 0, 0)),
        ({}, {}, LinuxResources(2, 0, 0)),
    ],
)
def test_overhead_raises_a_pod_s_weight_and_the_limits_that_it_has(requests, limits, linux):
    wanted = {"requests": requests, "limits": limits}
    whole = pod(resources=wanted, overhead={"cpu": "250m", "memory": "1Gi"})
    assert resources.of_pod(whole) == linux
    assert resources.of_whole_pod(whole["spec"], "limits", "memory").value() == linux.memory_limit
    container = resources.of_container(whole, container_spec())
    assert container == resources.of_container(pod(resources=wanted), container_spec())
