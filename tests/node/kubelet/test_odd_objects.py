"""Objects that no API server should have accepted cost only themselves."""

import pytest

from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.node.kubelet.builders import pod
from tests.node.kubelet.node_harness import Node


@pytest.mark.ci
@pytest.mark.parametrize(
    "odd",
    [
        pod(name="odd", env=[{"value": "nameless"}]),
        pod(name="odd", container={"resources": {"limits": {"cpu": "lots"}}}),
        pod(name="odd", volumes=[{"emptyDir": {}}]),
        pod(name="odd", containers=[{"image": "nameless"}]),
        pod(name="odd", activeDeadlineSeconds="soon"),
    ],
    ids=["environment", "resources", "volume", "container", "deadline"],
)
async def test_an_odd_pod_is_named_and_others_run(
    ready_node: Node, odd: Object, caplog: pytest.LogCaptureFixture
) -> None:
    await ready_node.api.store(kinds.POD, odd)
    await ready_node.until_event("FailedSync", "odd")
    await ready_node.create(pod())
    await ready_node.until_running()
    assert caplog.text.count("pod default/odd: cannot work on it") < 5
    assert ready_node.runtime.running("odd") == []


@pytest.mark.ci
async def test_an_odd_service_keeps_no_pod_from_starting(ready_node: Node) -> None:
    spec = {"clusterIP": "127.9.0.9", "ports": [{"name": "no-number"}]}
    odd = {"metadata": {"name": "odd", "namespace": "default"}, "spec": spec}
    await ready_node.api.store(kinds.SERVICE, odd)
    await ready_node.create(pod())
    await ready_node.until_running()
