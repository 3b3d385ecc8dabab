"""What a client is told when the store refuses its write, and whether it may repeat it."""

import pytest

from podling.controlplane.apiserver.storage import interface as storage
from podling.controlplane.apiserver.storage.memory_storage import MemoryStorage
from tests.controlplane.apiserver.api import CONFIG_MAPS, config_map, running_api


@pytest.mark.parametrize(
    ("error", "code", "reason", "is_retried"),
    [
        (storage.TooLarge, 413, "RequestEntityTooLarge", False),
        (storage.NoSpace, 507, "InsufficientStorage", False),
        (storage.TooManyRequests, 429, "TooManyRequests", True),
        (storage.OutcomeUnknown, 504, "Timeout", False),
        (storage.Unavailable, 503, "ServiceUnavailable", False),
    ],
)
async def test_clients_repeat_only_a_write_that_a_busy_store_has_refused(
    error, code, reason, is_retried
):
    class Refusing(MemoryStorage):
        async def put_all(self, puts, guard=None):
            if any(put.key.endswith(b"/refused") for put in puts):
                raise error("the store's own words")
            return await super().put_all(puts, guard)

    async with running_api(storage=Refusing()) as api:
        reply = await api.post(CONFIG_MAPS, config_map("refused"))
    assert (reply.status, reply.json["reason"]) == (code, reason)
    assert "the store's own words" in reply.json["message"]
    assert ("Retry-After" in reply.headers) == is_retried
