import asyncio
import os

import h2.config
import h2.connection
import h2.events
import pytest

from podling.controlplane.apiserver.encryption import kms
from podling.controlplane.apiserver.encryption.ciphers import CipherError
from podling.controlplane.apiserver.encryption.configuration import Kms
from tests.controlplane.apiserver.encryption.plugin import Plugin


def envelope(endpoint, timeout="60s"):
    return kms.KmsEnvelope(Kms("vault", endpoint, "v2", timeout), os.urandom)


async def test_calls_have_the_authority_localhost(tmp_path_factory):
    path = tmp_path_factory.mktemp("k") / "kms.sock"
    authorities = []

    async def serve(reader, writer):
        connection = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False))
        connection.initiate_connection()
        while not authorities and (data := await reader.read(65536)):
            for event in connection.receive_data(data):
                if isinstance(event, h2.events.RequestReceived):
                    authorities.append(dict(event.headers)[b":authority"])
            writer.write(connection.data_to_send())
        writer.close()

    async with await asyncio.start_unix_server(serve, path):
        with pytest.raises(CipherError):
            await envelope(f"unix://{path}").encrypt(b"key", b"value")
    assert authorities == [b"localhost"]


async def test_a_poll_confirms_the_seed_so_that_a_later_write_needs_no_plugin(tmp_path_factory):
    plugin = Plugin(tmp_path_factory.mktemp("k"))
    sealing = envelope(plugin.endpoint)
    async with plugin.running():
        await sealing.encrypt(b"key", b"value")
        await sealing.poll()
        assert plugin.calls["Status"] == 1
        sealing._confirmed -= 2 * kms.GRACE_SECONDS  # So long has the server been idle.
        await sealing.poll()
        assert plugin.calls["Status"] == 2
    assert await sealing.decrypt(b"key", await sealing.encrypt(b"key", b"later")) == b"later"
