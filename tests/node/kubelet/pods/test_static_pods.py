from pathlib import Path

import pytest
import yaml

from podling.kube import kinds
from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.kubelet.pods import static_pods
from tests.node.kubelet.builders import container_spec, pod
from tests.node.kubelet.node_harness import NODE, Node

NAME = f"web-{NODE}"


async def test_a_static_pod_follows_its_file_and_not_its_mirror(
    idle_node: Node, tmp_path: Path
) -> None:
    node, file = idle_node, tmp_path / "web.yaml"
    node.changes = {"static_pod_path": tmp_path}
    file.write_text(yaml.safe_dump(pod()))
    node.api.down = True
    await node.start_kubelet()
    await node.until(lambda: node.runtime.running(NAME), "it to run without an API server")
    await node.stop_kubelet()
    node.api.down = False
    await node.ready()
    first = await node.until_ready(NAME)
    assert meta.owner_references(first)[0]["name"] == NODE

    await node.client.delete(kinds.POD, NAME, "default")
    await node.until_pod(lambda p: meta.uid(p) != meta.uid(first), "a new mirror pod", NAME)
    file.write_text("{ half a manifest")
    await node.until_event("InvalidStaticPod", NODE)
    await node.until_ready(NAME)
    assert (node.runtime.calls["StartContainer"], node.runtime.calls["StopContainer"]) == (1, 0)

    file.write_text(yaml.safe_dump(pod(container=container_spec("new"))))
    await node.until_pod(lambda p: p["spec"]["containers"][0]["name"] == "new", "the change", NAME)
    await node.until_ready(NAME)
    assert node.runtime.running(NAME) == ["new"]

    file.unlink()
    await node.until_gone(NAME)
    await node.until(lambda: not node.runtime.sandboxes, "its sandbox to be removed")


@pytest.mark.parametrize(
    ("manifest", "text"),
    [
        ({"kind": "Deployment"}, "not a Pod"),
        ({"kind": "Pod"}, "spec.containers: Required"),
        (pod(hostNetwork="yes"), "hostNetwork"),
        (pod(container=container_spec("../up")), "invalid name"),
        (pod(volumes=[{"name": "v", "secret": {"secretName": "s"}}]), "may not reference"),
    ],
)
def test_what_is_wrong_with_a_manifest_is_named(manifest: Object, text: str) -> None:
    with pytest.raises(ValueError, match=text):
        static_pods.parse(yaml.safe_dump(manifest).encode(), NODE)
