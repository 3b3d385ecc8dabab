"""The real images that a restore finds in a backup."""

import json

from podling.controlplane.store.key_values import KeyValue
from podling.node import real_images
from podling.operate.backups import used_images
from tests import manifests

REAL = "sha256:" + "a" * 64


def record(value):
    return KeyValue(
        key=b"/registry/pods/default/a",
        value=value,
        create_revision=1,
        mod_revision=1,
        version=1,
        lease=0,
    )


def pod_record(image, image_id, key="containerStatuses"):
    status = {key: [{"name": "c", "image": image, "imageID": image_id}]}
    return record(json.dumps(manifests.pod("a", image=image, status=status)).encode())


def test_loaded_and_pulled_images_count_but_programs_and_unreadable_pods_do_not():
    records = [
        record(b"nonsense"),
        record(b"k8s\0nonsense"),
        pod_record("loaded", REAL),
        pod_record("a.test/pulled:1", f"a.test/pulled@{REAL}", "initContainerStatuses"),
        pod_record("redis:7", real_images.program_id("redis:7")),
        pod_record("waiting", ""),
    ]
    assert used_images.find(records, ()) == ["a.test/pulled:1", "docker.io/library/loaded:latest"]


def test_an_image_that_pods_have_lacked_since_the_last_restore_still_counts():
    earlier = ["a.test/awaited:1", "a.test/unused:1"]
    assert used_images.find([pod_record(earlier[0], "")], earlier) == earlier[:1]
