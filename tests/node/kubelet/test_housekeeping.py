"""Log rotation and image garbage collection, on Podling's own runtime."""

from pathlib import Path

import pytest

from podling.kube import kinds
from podling.node.cripb import api_pb2 as cri
from podling.node.images import archives
from podling.node.images.image_store import ImageStore
from podling.node.kubelet.housekeeping.image_gc import ImagePolicy, removals
from podling.node.kubelet.housekeeping.log_rotation import LogPolicy
from tests import abilities
from tests.node.images import made_images
from tests.node.images.registry import serving
from tests.node.kubelet.builders import CIDR, pod
from tests.node.kubelet.node_harness import Node


async def restart(node: Node, **changes: object) -> None:
    await node.stop_kubelet()
    node.changes = changes
    await node.ready_with(CIDR)


@pytest.mark.ci
async def test_a_log_is_rotated_and_its_oldest_files_are_removed(real: Node) -> None:
    await restart(real, log_rotation=LogPolicy(max_size=1000, max_files=2, interval=0.05))
    script = "while seq 100; do sleep 0.05; done"
    await real.create(pod(image="busybox", args=["sh", "-c", script]))
    seen: set[Path] = set()

    def rotated_twice() -> bool:
        older = list(real.config.log_directory.glob("pods/*/app/0.log.*"))
        assert len(older) <= 1
        seen.update(older)
        return len(seen) > 1

    await real.until(rotated_twice, "two rotations")


@pytest.mark.release
async def test_only_images_that_are_unused_and_can_be_pulled_again_go(
    real: Node, tmp_path: Path
) -> None:
    abilities.require(abilities.PRIVATE_MOUNTS)
    store, layers = ImageStore(real.directory / "images"), [made_images.programs("sleep")]
    made_images.write_layout(tmp_path, {"loaded:1": made_images.image(layers)})
    archives.load(store, tmp_path)
    async with serving() as registry:
        for name in ("used", "unused"):
            made = made_images.image(layers, Cmd=["sleep", "600"], Env=[f"NAME={name}"])
            await real.create(pod(name=name, image=registry.push(f"{name}:1", made)))
            await real.until_running(name)
    await real.client.delete(kinds.POD, "unused", "default", grace_period_seconds=0)
    await restart(real, image_gc=ImagePolicy(0, 0, minimum_age=0, interval=0.05))
    index = store.folder / "index.json"
    await real.until(lambda: "/unused:1" not in index.read_text(), "an image to be removed")
    assert {each.names[0].rpartition("/")[2] for each in store.images()} == {"loaded:1", "used:1"}


@pytest.mark.parametrize(("excess", "removed"), [(0, "a"), (10, "a"), (11, "ab"), (99, "abc")])
def test_the_least_recently_used_go_first_and_young_ones_never(excess: int, removed: str) -> None:
    idle = {"c": 200.0, "a": 5000.0, "young": 10.0, "b": 300.0}
    unused = [(cri.Image(id=name, size=10), seconds) for name, seconds in idle.items()]
    chosen = removals(ImagePolicy(maximum_age=1000), unused, excess)
    assert "".join(image.id for image in chosen) == removed
