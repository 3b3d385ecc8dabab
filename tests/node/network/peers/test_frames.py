"""The wire format, which nodes of different releases share."""

import pytest

from podling.node.network.peers import frames
from tests.node.network.peers.rig import CALLER, DATA, PING, SERVER, frame, packed


@pytest.mark.parametrize("size", [1, 2, 9, 10, 99])
def test_frames_are_found_however_the_bytes_are_split(size):
    sent = [(DATA, 2**32 - 1, b"hello"), (200, 7, b"?"), (PING, 0, b"")]
    data = b"".join(frame(*each) for each in sent)
    decoder = frames.Decoder()
    pieces = [data[at : at + size] for at in range(0, len(data), size)]
    assert [each for piece in pieces for each in decoder.feed(piece)] == sent


def test_a_frame_of_more_than_four_mebibytes_is_refused_by_its_header():
    assert not list(frames.Decoder().feed(bytes(5) + (4 << 20).to_bytes(4)))
    with pytest.raises(ValueError, match=r"^a frame of 4194305 bytes is too long$"):
        list(frames.Decoder().feed(bytes(5) + (4194305).to_bytes(4)))


def test_the_source_comes_before_the_destination_and_the_data():
    assert frames.pack_ends(CALLER, SERVER) == packed(CALLER, SERVER)
    assert frames.unpack_ends(packed(CALLER, SERVER) + b"data") == (CALLER, SERVER, b"data")


def test_listeners_of_an_unknown_protocol_are_skipped():
    known = [(*CALLER, "TCP"), (*SERVER, "UDP")]
    assert frames.pack_listeners(known) == packed(*known)
    assert frames.unpack_listeners(packed((*SERVER, "NEW"), *known)) == set(known)
