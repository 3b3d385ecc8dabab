"""The bytes of a record, written out independently, and the edges of reading them."""

import struct
import zlib

import pytest

from podling.controlplane.wal import records
from podling.controlplane.wal.checksums import crc32c
from podling.controlplane.wal.records import Corrupt, RecordKind, Torn


def framed(payload, *, mask=0, previous=0, magic=b"\xd6\x70", version=2, length=None):
    stored = bytes(byte ^ mask for byte in payload)
    head = magic + struct.pack(
        "<BBBIII", version, 2, mask, length or len(payload), previous, crc32c(stored)
    )
    return head + struct.pack("<I", crc32c(head)) + stored + b"\xd6"


def framed_as_before(payload, magic=b"\xd6\x70"):
    covered = struct.pack("<BBII", 1, 2, len(payload), 0)
    return magic + covered + struct.pack("<I", zlib.crc32(covered + payload)) + payload


@pytest.mark.parametrize(
    ("payload", "mask"),
    [
        (b"", 0),
        (bytes(490), 0),
        (bytes(491), 1),
        (b"x" + bytes(491), 1),
        (bytes(491) + b"\x01" * 491, 2),
    ],
    ids=range(5),
)
def test_the_mask_is_the_smallest_that_leaves_no_sector_of_zeros(payload, mask):
    assert records.encode(RecordKind.BATCH, payload, 7)[0] == framed(payload, mask=mask, previous=7)


@pytest.mark.parametrize("size", [1, 21, 22, 100])
def test_a_stream_has_the_same_records_however_it_is_cut(size):
    first, checksum = records.encode(RecordKind.BATCH, b"abc", 0)
    data = first + framed(b"", previous=checksum)
    found = list(records.decode_stream(data[at : at + size] for at in range(0, len(data), size)))
    assert found == list(records.decode(data, 0))
    assert [(each.offset, each.end) for each in found] == [(0, 25), (25, 47)]


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (framed(b"a", previous=1), "checksum does not match"),
        (framed(b"a", magic=b"no"), "checksum does not match"),
        (framed(b"a", magic=b"no", version=3), "checksum does not match"),
        (framed_as_before(b"abcde", magic=b"no"), "checksum does not match"),
        (framed(b"a", length=2**30 + 1), "checksum does not match"),
        (framed(b"a", length=2**30), "ends in the middle"),
        (framed(b"a", version=3), "has format 3,"),
    ],
    ids=range(7),
)
def test_right_checksums_do_not_make_any_bytes_a_record(data, reason):
    with pytest.raises(Corrupt, match=reason):
        list(records.decode_stream([data]))


def test_the_first_record_must_follow_the_given_checksum_even_if_that_is_zero():
    with pytest.raises(Corrupt, match="does not follow"):
        list(records.decode(framed(b"a", previous=1), 0))


def test_an_empty_record_of_the_former_format_may_end_the_file():
    assert [each.end for each in records.decode(framed_as_before(b""), 0)] == [16]


def test_a_record_that_is_cut_at_any_byte_is_torn():
    data = framed(b"abc")
    for size in range(1, len(data)):
        with pytest.raises(Torn):
            list(records.decode(data[:size], 0))


@pytest.mark.parametrize("zeros", [1, 512, 70_000])
@pytest.mark.parametrize("frame", [framed, framed_as_before])
def test_zeros_before_an_intact_record_are_damage(zeros, frame):
    with pytest.raises(Corrupt, match=f"byte {zeros} is intact"):
        list(records.decode(bytes(zeros) + frame(b"a"), 0))


def test_the_search_passes_over_broken_records_until_they_claim_a_gigabyte():
    for length, found in (2**20, 92), (2**29, 46):
        assert records.find_intact(framed(b"a", length=length) * 4 + framed(b"a"), 0) == found


def test_a_flipped_bit_is_damage_also_in_a_record_that_ends_with_the_file():
    data = framed(b"abc")
    for at in range(len(data)):
        with pytest.raises(Corrupt):
            list(records.decode(data[:at] + bytes([data[at] ^ 16]) + data[at + 1 :], 0))
