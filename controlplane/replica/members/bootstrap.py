"""Derives a new cluster's IDs as etcd does, so that members with the same flags agree on them.

Source: etcd, server/etcdserver/api/membership (computeMemberId, genID).
"""

import hashlib
from collections.abc import Iterable


def member_id_of(peer_urls: Iterable[str], token: str) -> int:
    """Return the ID of the member with these peer URLs in the cluster founded with `token`."""
    return _number("".join(sorted(peer_urls)).encode() + token.encode())


def cluster_id_of(member_ids: Iterable[int]) -> int:
    """Return the ID of the cluster that is founded with these members."""
    return _number(b"".join(each.to_bytes(8, "big") for each in sorted(member_ids)))


def _number(data: bytes) -> int:
    return int.from_bytes(hashlib.sha1(data, usedforsecurity=False).digest()[:8], "big")
