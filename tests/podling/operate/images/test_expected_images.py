"""Which images a restore looks for."""

from podling.cluster.clients.admin_client import AdminClient
from podling.kube import kinds
from podling.node.images import packed_names
from podling.node.images.descriptors import MANIFEST, Descriptor
from podling.operate.images import expected_images
from podling.operate.images.catalogue import Catalogue, Entry
from podling.operate.images.stored_catalogue import CONFIG_MAP, KEY, NAMESPACE
from tests import manifests
from tests.podling.operate.images.stores import WEB


def test_they_are_the_shared_ones_and_the_packed_ones_in_use(served):
    client = AdminClient.of(served.layout)
    used, unused = (packed_names.name("shop", "sha256:" + 64 * digit) for digit in "01")
    served.api.add(kinds.POD, manifests.pod("web", image=used))
    assert expected_images.find(client) == {used}
    entry = Entry(Descriptor(MANIFEST, "sha256:0", 1))
    data = {KEY: Catalogue(images={WEB: entry, unused: entry}).encode()}
    metadata = {"name": CONFIG_MAP, "namespace": NAMESPACE}
    served.api.add(kinds.CONFIG_MAP, {"metadata": metadata, "data": data})
    assert expected_images.find(client) == {used, WEB}
    metadata = {"name": "record", "namespace": "default", "labels": {"podling.io/release": "1"}}
    served.api.add(kinds.CONFIG_MAP, {"metadata": metadata, "data": {"images": unused}})
    assert expected_images.find(client) == {used, unused, WEB}
