"""The part of `StorageContract` on which the fences of leaders rely."""

from podling.controlplane.apiserver.storage.interface import Guard, Put, Storage

FENCE, A, B, C = (b"/contract/" + name for name in (b"fence", b"a", b"b", b"c"))


class GuardsContract:
    async def test_a_guarded_write_needs_the_other_key_unchanged(self, storage: Storage) -> None:
        stale = Guard(FENCE, -1)
        guard = Guard(FENCE, (await storage.put(FENCE, b"", expected_revision=0)).revision)
        revision = (await storage.put(A, b"value", expected_revision=0)).revision
        refused = await storage.put(A, b"1", expected_revision=revision, guard=stale)
        assert (refused.succeeded, refused.current.value) == (False, b"value")
        assert not await storage.put_all([Put(B, b"2", 0)], stale)
        refused = await storage.delete(A, expected_revision=revision, guard=stale)
        assert (refused.succeeded, refused.current.value) == (False, b"value")

        assert await storage.put_all([Put(B, b"2", 0)], guard)
        assert (await storage.put(C, b"3", expected_revision=0, guard=guard)).succeeded
        assert (await storage.delete(A, expected_revision=revision, guard=guard)).succeeded
