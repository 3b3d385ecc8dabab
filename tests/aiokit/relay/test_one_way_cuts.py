"""A handshake needs both directions of a link."""

import contextlib

import pytest

from podling.aiokit.relay import tcp
from tests.aiokit.relay.streams import read_all
from tests.aiokit.relay.test_faulty_links import CLIENT, CUT, SERVER, rig

__all__ = ["rig"]


@pytest.mark.parametrize("ends", [(CLIENT, SERVER), (SERVER, CLIENT)])
async def test_a_cut_in_either_direction_prevents_a_new_connection(rig, monkeypatch, ends):
    monkeypatch.setattr(tcp, "DIAL_SECONDS", 0.01)
    monkeypatch.setattr(tcp, "LAST_DIAL_SECONDS", 0.01)
    rig.break_link(*ends, CUT)
    assert rig.links.is_faulty(CLIENT, SERVER)
    with contextlib.suppress(ConnectionResetError):
        await read_all(await rig.connect("TCP"))
    with pytest.raises(BlockingIOError):
        rig.server.accept()
