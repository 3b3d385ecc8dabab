"""The leading replica collects packed images."""

from podling.kube import kinds
from podling.node.images.shared_store import SharedStore
from podling.operate.images import settling
from podling.programs.replica import packed_images
from tests.podling.cluster.fixtures import home, served
from tests.podling.operate.images.stores import WEB, put
from tests.waiting import until

__all__ = ["home", "served"]


async def test_an_expired_image_goes_only_after_the_first_rounds(served, monkeypatch):
    monkeypatch.setattr(settling, "GRACE", -60)
    monkeypatch.setattr(packed_images, "ROUNDS_BEFORE_REMOVAL", 2)
    store = SharedStore(served.layout.image_store)
    put(store, WEB, b"loaded")
    name = put(store, "", b"code")
    collector = packed_images.PackedImages(served.layout, served.cluster, interval=0)
    await collector.start()
    try:
        await until(lambda: name not in store.held())
    finally:
        await collector.stop()
    assert [*store.held()] == [WEB]
    assert served.front.asked("GET").count(kinds.POD.path()) >= 2
