"""Which images are removed, when, and what the node says if that is not enough."""

import asyncio
import shutil

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.housekeeping.image_gc import ImageCollector, ImagePolicy, removals
from tests.node.kubelet.builders import exited, running
from tests.node.kubelet.housekeeping.chores import run_for, runtime_with
from tests.node.kubelet.virtual_node import UNAVAILABLE, now
from tests.virtual_time import in_virtual_time


def collecting(policy, images, *containers):
    wire, client, cache = runtime_with(*containers)
    stored = {each["id"]: {"size": 10} | each for each in images}
    wire.answers |= {
        "ListImages": lambda _: cri.ListImagesResponse(images=stored.values()),
        "RemoveImage": lambda r: stored.pop(r.image.image) and cri.RemoveImageResponse(),
        "ImageFsInfo": cri.ImageFsInfoResponse(image_filesystems=[{"fs_id": {"mountpoint": "d"}}]),
    }
    return ImageCollector(policy, client, cache), wire, cache, stored


@pytest.mark.parametrize(("excess", "removed"), [(0, "a"), (10, "a"), (11, "ab"), (99, "abc")])
def test_the_least_recently_used_go_as_soon_as_they_are_old_enough(excess, removed):
    idle = {"c": 120, "a": 1000, "young": 119, "b": 999}
    unused = [(cri.Image(id=name, size=10), seconds) for name, seconds in idle.items()]
    chosen = removals(ImagePolicy(maximum_age=1000), unused, excess)
    assert "".join(image.id for image in chosen) == removed


@in_virtual_time
async def test_an_image_stays_while_any_of_its_names_is_used_and_two_minutes_longer():
    images = [{"id": name} for name in ("id", "mounted", "idle")]
    images += [{"id": "a", "repo_tags": ["tag"]}, {"id": "b", "repo_digests": ["digest"]}]
    collector, _, cache, stored = collecting(
        ImagePolicy(),
        [*images, {"id": "pinned", "pinned": True}],
        running(image="tag", image_ref="digest"),
        exited("other", image_id="id", mounted_images=("mounted",)),
    )

    async def freed(after):
        await asyncio.sleep(after)
        return await collector.collect(999)

    assert [await freed(after) for after in (500, 119, 1)] == [0, 0, 10]
    assert "idle" not in stored
    cache.remove("sandbox-0")
    assert [await freed(after) for after in (119, 1)] == [0, 40]
    assert list(stored) == ["pinned"]


@pytest.mark.parametrize(
    ("used", "sizes", "left", "found"),
    [
        (850, [9], 1, None),
        (851, [50, 1, 1], 1, None),
        (851, [20, 30], 0, 50),
        (999, [], 0, None),
    ],
)
@in_virtual_time
async def test_a_disk_above_85_percent_is_brought_down_to_80(monkeypatch, used, sizes, left, found):
    monkeypatch.setattr(shutil, "disk_usage", {"d": (1000, 0, 1000 - used)}.get)
    images = [{"id": str(n), "size": size} for n, size in enumerate(sizes)]
    warnings = []
    collector, _, _, stored = collecting(ImagePolicy(minimum_age=0), images)
    await run_for(301, collector.run(lambda *said: warnings.append(said)))
    text = (
        "Failed to garbage collect required amount of images. Attempted to free 51 bytes, but "
        f"only found {found} bytes eligible to free."
    )
    assert (len(stored), warnings) == (left, [("FreeDiskSpaceFailed", text)] if found else [])


@in_virtual_time
async def test_each_failed_round_is_reported_and_the_disk_is_looked_up_once(monkeypatch):
    monkeypatch.setattr(shutil, "disk_usage", {"d": (1000, 0, 1000)}.get)
    collector, wire, *_ = collecting(ImagePolicy(), [])
    warnings = []
    wire.answers["ListImages"] = UNAVAILABLE
    await run_for(601, collector.run(lambda *said: warnings.append((now(), *said))))
    assert warnings == [(time, "ImageGCFailed", "broken") for time in (300, 600)]
    assert wire.times("ImageFsInfo") == [300]
