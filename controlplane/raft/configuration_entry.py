"""Encodes a Raft configuration as bytes, for CONFIGURATION entries and snapshot metadata. Pure.

    version  counts of voters, outgoing, learners  length of context  member IDs, sorted  context
    1 byte   2 bytes each                          4 bytes            8 bytes each

All numbers are little-endian. An unknown version is refused with an error that names it.
"""

import struct
from collections.abc import Sequence
from itertools import islice

from podling.controlplane.raft.quorum import Configuration

VERSION = 1

_HEAD = struct.Struct("<BHHHI")


class UnknownConfiguration(ValueError):
    """The bytes are not a valid configuration, or were written by a newer release."""


def encode(configuration: Configuration) -> bytes:
    """Encode a configuration. Equal configurations give the same bytes on every member."""
    groups = [configuration.voters, configuration.outgoing, configuration.learners]
    members = [member for group in groups for member in sorted(group)]
    head = _HEAD.pack(VERSION, *map(len, groups), len(configuration.context))
    return head + struct.pack(f"<{len(members)}Q", *members) + configuration.context


def decode(data: bytes) -> Configuration:
    """Decode a configuration. Raises UnknownConfiguration."""
    try:
        version, *counts, length = _HEAD.unpack_from(data)
        if version != VERSION:
            raise UnknownConfiguration(
                f"a configuration of format {version}, this program knows {VERSION}"
            )
        groups = read_groups(data, _HEAD.size, counts)
    except struct.error as error:
        raise UnknownConfiguration(f"not a configuration: {error}") from error
    context = data[_HEAD.size + 8 * sum(counts) :]
    if len(context) != length:
        raise UnknownConfiguration(
            f"not a configuration: {len(context)} bytes of context instead of {length}"
        )
    return Configuration(*groups, context)


def read_groups(
    data: bytes, at: int, counts: Sequence[int]
) -> tuple[frozenset[int], frozenset[int], frozenset[int]]:
    """Read the voter, outgoing and learner IDs at offset `at`, given their counts. Raises
    struct.error.
    """
    members = iter(struct.unpack_from(f"<{sum(counts)}Q", data, at))
    voters, outgoing, learners = (frozenset(islice(members, count)) for count in counts)
    return voters, outgoing, learners
