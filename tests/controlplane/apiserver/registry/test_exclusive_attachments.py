"""A volume for one node gets one VolumeAttachment, whoever asks and whenever."""

import asyncio

from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from podling.controlplane.controllers.storage.attachment_plan import new_attachment
from tests.controlplane.apiserver.api import running_api

ATTACHMENTS = "/apis/storage.k8s.io/v1/volumeattachments"


def attachment(node, handle="vol-1", *, exclusive=True):
    csi = {"driver": "disk.example.com", "volumeHandle": handle}
    volume = {"metadata": {"name": handle}, "spec": {"csi": csi}}
    return new_attachment(volume, node, exclusive=exclusive)


class DelayingStorage(MemoryStorage):
    """Holds back the write of the attachment to node `late` until it is released."""

    def __init__(self):
        super().__init__()
        self.holding, self.released = asyncio.Event(), asyncio.Event()

    async def put_all(self, puts, guard=None):
        if b'"nodeName":"late"' in puts[0].value:
            self.holding.set()
            await self.released.wait()
        return await super().put_all(puts, guard)


async def test_a_second_attachment_is_refused_until_the_first_is_gone(api):
    first = await api.create(ATTACHMENTS, attachment("a"))
    assert (await api.post(ATTACHMENTS, attachment("a"))).json["reason"] == "AlreadyExists"
    assert (await api.post(ATTACHMENTS, attachment("b"))).json["reason"] == "Conflict"
    await api.create(ATTACHMENTS, attachment("b", "vol-2"))
    for node in ("a", "b"):
        await api.create(ATTACHMENTS, attachment(node, "shared", exclusive=False))

    await api.delete(f"{ATTACHMENTS}/{first['metadata']['name']}")
    await api.create(ATTACHMENTS, attachment("b"))


async def test_a_write_that_reaches_the_store_after_another_attachment_is_refused():
    storage = DelayingStorage()
    async with running_api(storage) as api, asyncio.TaskGroup() as tasks, asyncio.timeout(30):
        late = tasks.create_task(api.post(ATTACHMENTS, attachment("late")))
        await storage.holding.wait()
        await api.create(ATTACHMENTS, attachment("b"))
        storage.released.set()
        assert (await late).json["reason"] == "Conflict"
