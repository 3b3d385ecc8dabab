"""A hollow kubelet leaves out each step that needs a real container or machine."""

import pytest

from podling.kube import kinds
from podling.node.kubelet import hollow
from podling.node.kubelet.probes.prober import Answer, Target
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.steps import COMMAND, mounting
from tests.node.kubelet.virtual_node import now, on_virtual_node
from tests.virtual_time import in_virtual_time

# The ports have no numbers, so not even a real prober would make a connection.
ACTIONS = [
    COMMAND,
    {"sleep": {"seconds": 9}},
    {"httpGet": {"port": "a"}},
    {"tcpSocket": {"port": "a"}},
]


@pytest.mark.parametrize("action", ACTIONS)
@in_virtual_time
async def test_every_probe_and_hook_succeeds_at_once(action):
    prober = hollow.HOLLOW_PARTS.prober(None)
    target = Target("c", container_spec(), "")
    yes = Answer(True, "")
    assert await prober.ask(action, target, 30) == yes
    assert await prober.run_hook(action, target, 30) == yes
    assert await prober.if_own(yes, action, target) == yes
    assert now() == 0


@on_virtual_node
async def test_no_object_is_watched_and_no_volume_is_asked_for(node):
    node.parts = hollow.HOLLOW_PARTS
    await node.start()
    before = node.api.watches
    assert (await node.run(pod(**mounting(secret={"secretName": "none"}))))["phase"] == "Running"
    assert node.api.watches == before
    assert not (await node.client.get(kinds.NODE, "node-1"))["metadata"].get("annotations")


@on_virtual_node
async def test_the_machine_s_files_are_neither_read_for_a_pod_nor_removed_with_it(node):
    node.parts = hollow.HOLLOW_PARTS
    await node.start()
    (node.directory / "resolv.conf").write_text("search late")
    await node.run(pod())
    assert "late" not in node.wire.requests("RunPodSandbox")[0].config.dns_config.searches
    node.runtime.say("web", "app", "hello")
    await node.delete()
    assert await node.leftovers() == [node.directory / f"logs/pods/default_web_{node.uid}"]
