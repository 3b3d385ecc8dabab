"""What fails on Kubernetes gives an Event, or fails here too if the node is not lenient."""

import pytest

from podling.kube import kinds
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.node_harness import Node


@pytest.mark.parametrize("lenient", [True, False])
async def test_binary_variables_and_prefixed_capabilities(idle_node: Node, lenient: bool) -> None:
    idle_node.changes = {"lenient": lenient}
    await idle_node.ready()
    settings = {"metadata": {"name": "m"}, "data": {"A": "a"}, "binaryData": {"B": "aGk="}}
    await idle_node.client.create(kinds.CONFIG_MAP, settings, "default")
    context = {"capabilities": {"add": ["CAP_CHOWN"]}}
    spec = container_spec(envFrom=[{"configMapRef": {"name": "m"}}], securityContext=context)
    await idle_node.create(pod(container=spec))
    await idle_node.until_running()
    made = idle_node.runtime.container("web", "app").config
    assert {each.key for each in made.envs} & {"A", "B"} == ({"A", "B"} if lenient else {"A"})
    assert bool(made.linux.security_context.capabilities.add_capabilities) is lenient
    if lenient:
        await idle_node.until_event("NotPortable")
