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
    node.changes |= {"addresses": ()}  # Static pods then wait for the node's pod CIDR.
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
        ([], "not a Pod"),
        (pod(name="a/b"), "invalid name"),
        (pod(namespace="a/b"), "invalid name"),
        (pod(volumes=[{"name": "a/b"}]), "invalid name"),
        (pod(serviceAccountName="a"), "may not reference"),
        (pod(container={"envFrom": [{"secretRef": {"name": "s"}}]}), "may not reference"),
        (pod(hostNetwork="yes"), "hostNetwork"),
        (pod(container=container_spec("../up")), "invalid name"),
        (pod(volumes=[{"name": "v", "secret": {"secretName": "s"}}]), "may not reference"),
    ],
)
def test_what_is_wrong_with_a_manifest_is_named(manifest: Object, text: str) -> None:
    with pytest.raises(ValueError, match=text):
        static_pods.parse(yaml.safe_dump(manifest).encode(), NODE)


def test_the_first_file_of_a_name_wins_and_hidden_files_do_not_count(tmp_path: Path) -> None:
    warnings = []
    for name in (".a", "b", "c"):
        (tmp_path / name).write_text(yaml.safe_dump(pod(image=name)))
    (tmp_path / "broken").write_text("1")
    (tmp_path / "directory").mkdir()
    found = static_pods.ManifestDirectory(
        tmp_path, NODE, lambda _, text: warnings.append(text)
    ).read()
    assert found[f"default/{NAME}"]["spec"]["containers"][0]["image"] == "b"
    assert warnings == [f"Could not process manifest file {tmp_path}/broken: it is not a Pod"]
