"""Each frame is read as soon as its last byte has arrived, wherever the stream is split."""

from itertools import accumulate, combinations_with_replacement, pairwise

from podling.programs.adapters.storage_socket import messages
from podling.programs.adapters.storage_socket.messages import Frame, FrameReader, Kind

FRAMES = [Frame(1, Kind.PART, b"first"), Frame(2, Kind.RESULT, b""), Frame(1, Kind.ERROR, b"x")]


def test_a_frame_is_complete_with_its_last_byte_however_the_stream_is_split():
    encoded = [messages.frame(*each) for each in FRAMES]
    stream, ends = b"".join(encoded), list(accumulate(map(len, encoded)))
    for cuts in combinations_with_replacement(range(len(stream)), 3):
        reader, read = FrameReader(), []
        for start, end in pairwise((0, *cuts, len(stream))):
            read += reader.feed(stream[start:end])
            assert read == FRAMES[: sum(each <= end for each in ends)], cuts
