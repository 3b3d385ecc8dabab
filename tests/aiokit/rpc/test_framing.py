"""How the headers of a call are read."""

import pytest

from podling.aiokit.rpc import framing


@pytest.mark.parametrize(
    ("timeout", "seconds"),
    [
        (b"2H", 7200),
        (b"2M", 120),
        (b"2S", 2),
        (b"2000m", 2),
        (b"2000000u", 2),
        (b"20000000n", 0.02),
    ],
)
def test_a_timeout_is_read_in_its_unit(timeout, seconds):
    assert framing.seconds_of(timeout) == pytest.approx(seconds)


@pytest.mark.parametrize("timeout", [b"", b"S", b"2", b"2s", b"-2S", b"1.5S", b"123456789n"])
def test_a_timeout_needs_a_unit_and_one_to_eight_digits(timeout):
    with pytest.raises(framing.RpcError, match="malformed"):
        framing.seconds_of(timeout)
