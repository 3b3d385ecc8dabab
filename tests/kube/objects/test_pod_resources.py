"""What a pod counts for on its node and in a quota, and its quality of service."""

import pytest

from podling.kube.objects import pod_resources, resource_lists
from podling.kube.objects.qos import qos_class

WHOLE = {"cpu": "1", "memory": "1Gi"}
INFEASIBLE = {"type": "PodResizePending", "status": "True", "reason": "Infeasible"}


def container(name="app", **resources):
    return {"name": name, "resources": resources}


def charged(field, spec, status=None):
    return resource_lists.dump(pod_resources.charged({"spec": spec, "status": status}, field))


def test_overhead_adds_to_every_request_but_creates_no_limit():
    spec = {"containers": [container(limits={"cpu": "1"})], "overhead": WHOLE}
    assert charged("requests", spec) == WHOLE
    assert charged("limits", spec) == {"cpu": "2"}


@pytest.mark.parametrize(
    ("wanted", "conditions", "requests", "limits"),
    [("1", [], "3", "2"), ("9", [], "9", "9"), ("9", [INFEASIBLE], "3", "2")],
    ids=["shrinking", "growing", "growing beyond the node"],
)
def test_a_pod_that_is_resized_holds_the_most_that_it_has_or_may_get(
    wanted, conditions, requests, limits
):
    spec = {"containers": [container(requests={"cpu": wanted}, limits={"cpu": wanted})]}
    running = container(requests={"cpu": "2"}, limits={"cpu": "2"})
    running["allocatedResources"] = {"cpu": "3"}
    status = {"containerStatuses": [running], "conditions": conditions}
    assert charged("requests", spec, status) == {"cpu": requests}
    assert charged("limits", spec, status) == {"cpu": limits}


@pytest.mark.parametrize(("policy", "held"), [("Always", "5"), (None, "1")])
def test_of_the_init_containers_only_a_sidecar_holds_what_it_had_before_a_resize(policy, held):
    first = container("first", requests={"cpu": "1"}) | {"restartPolicy": policy}
    spec = {"initContainers": [first], "containers": [container()]}
    status = {"initContainerStatuses": [container("first", requests={"cpu": "5"})]}
    assert charged("requests", spec, status) == {"cpu": held}


@pytest.mark.parametrize(
    ("resources", "expected"),
    [
        ({}, "BestEffort"),
        ({"requests": {"cpu": "0", "example.com/gpu": "1"}}, "BestEffort"),
        ({"requests": {"cpu": "1n"}}, "Burstable"),
        ({"limits": {"memory": "1Gi"}}, "Burstable"),
        ({"requests": WHOLE | {"cpu": "500m"}, "limits": WHOLE}, "Burstable"),
        ({"requests": WHOLE | {"cpu": "1000m"}, "limits": WHOLE}, "Guaranteed"),
        ({"limits": WHOLE}, "Guaranteed"),
    ],
)
def test_only_cpu_and_memory_decide_the_quality_of_service(resources, expected):
    assert qos_class({"containers": [container(**resources)]}) == expected
    assert qos_class({"containers": [container()], "resources": resources}) == expected


def test_one_init_container_without_limits_takes_the_guarantee_away():
    spec = {"containers": [container(limits=WHOLE)], "initContainers": [container("first")]}
    assert qos_class(spec) == "Burstable"
