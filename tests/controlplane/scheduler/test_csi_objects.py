"""When the objects of CSI drivers are watched, and which of their changes may help a pod."""

import pytest

from podling.controlplane.scheduler.plugins.plugin import ClaimChange
from podling.kube import kinds
from podling.kube.objects import meta, own_volumes
from tests.twin import objects as a

DRIVER = "default.example.com"
CLASS = a.meta(a.storage_class(DRIVER), name="fast")
NEWS = [ClaimChange("")]


def attachment(node):
    spec = {"attacher": DRIVER, "nodeName": node, "source": {"persistentVolumeName": "v"}}
    return a.thing("VolumeAttachment", f"on-{node}", spec=spec)


def capacity(name):
    return a.thing("CSIStorageCapacity", f"of-{name}", storageClassName=name)


def known(bench):
    listers = bench.binder.listers
    driver = listers.storage(kinds.CSI_DRIVER, DRIVER)
    capacities = bench.binder.volumes.csi.capacities(CLASS) or ()
    return [meta.name(each) for each in (driver, *capacities, *listers.attachments("a")) if each]


@pytest.mark.parametrize("sign", [CLASS, a.volume("foreign", csi=a.csi())])
def test_they_are_watched_from_the_first_sign_of_a_foreign_driver(binding, sign):
    driver = a.thing("CSIDriver", DRIVER, spec={"storageCapacity": True})
    binding.create(driver, *map(attachment, "ab"), *map(capacity, ("fast", "slow")))
    own = a.meta(a.storage_class(own_volumes.LOCAL), name="own")
    binding.create(own, a.storage_class(), a.volume("plain"))
    assert (binding.asked, known(binding)) == ([], [])
    binding.create(sign)
    assert known(binding) == [DRIVER, "of-fast", "on-a"]
    binding.stop()
    assert known(binding) == []
    binding.start()
    assert known(binding) == [DRIVER, "of-fast", "on-a"]
    assert binding.changes == NEWS * 4  # There is one for each class and volume.


def test_each_change_is_announced_once_but_of_an_attachment_only_its_end(binding):
    binding.create(CLASS, a.storage_class(DRIVER))
    for obj in (capacity("slow"), a.thing("CSIDriver", DRIVER, spec={})):
        binding.create(obj)
        assert (binding.changes, binding.binder.volumes.csi.capacities(CLASS)) == (NEWS, None)
    binding.change("CSIDriver", storageCapacity=True)
    assert (binding.changes, binding.binder.volumes.csi.capacities(CLASS)) == (NEWS, [])
    binding.create(attachment("a"))
    assert binding.changes == []
    binding.delete("VolumeAttachment")
    assert binding.changes == NEWS
