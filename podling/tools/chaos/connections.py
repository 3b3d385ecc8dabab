"""Finds the replica that a node uses, from the connections of its process."""

import socket
import sys
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from podling.cluster.state.cluster_file import ReplicaEntry
from podling.node.runtime.shim import process_table

ESTABLISHED = "01"


def replica_of(pid: int, replicas: Sequence[ReplicaEntry]) -> str:
    """Return the replica to which a process has the most connections, or "" if there is none.

    A node may probe every replica, but has its watches at one.
    """
    names = {_as_in_table(each.address, each.api_port): each.name for each in replicas}
    try:
        rows = [line.split() for line in Path(f"/proc/{pid}/net/tcp").read_text().splitlines()]
    except OSError:
        return ""
    sockets = {int(r[9]): names[r[2]] for r in rows if r[2] in names and r[3] == ESTABLISHED}
    own = sockets.keys() - process_table.sockets_not_of([pid], set(sockets))
    counts = Counter(sockets[inode] for inode in own)
    return max(counts, key=lambda name: counts[name], default="")


def _as_in_table(address: str, port: int) -> str:
    return f"{int.from_bytes(socket.inet_aton(address), sys.byteorder):08X}:{port:04X}"
