"""The changes that wait while pods are paused."""

import io

from podling.operate.volumes import changes
from podling.operate.volumes.capture.change_stream import IN_MEMORY, ChangeStream


def test_changes_are_buffered_during_a_pause_and_sent_in_order_afterward(tmp_path):
    sent = bytearray()
    written = [changes.Data(0, 1, n, bytes(1 << 20)) for n in range((IN_MEMORY >> 20) + 2)]
    out = ChangeStream(sent.extend, tmp_path)
    with out.held(60):
        for change in written[:-1]:
            out.write(change)
        assert not sent
    out.write(written[-1])
    assert list(changes.decode(io.BytesIO(sent).read)) == written


def test_a_pause_ends_at_its_limit_and_keeps_what_was_written(tmp_path):
    out = ChangeStream((sent := bytearray()).extend, tmp_path)
    with out.held(0.01):
        out.write(changes.Commit())
        while True:
            out.check()
    out.check()
    out.flush()
    assert list(changes.decode(io.BytesIO(sent).read)) == [changes.Commit()]
