"""Carries out the orders of `controllers.storage.copies.disks` on this machine's disk.

Everything here blocks, and runs in a thread or a child process of the machine agent.

messages     the orders and their answers, and how a copy is made
changes      the stream of changes from a volume's owner to the holder of its copy
turns        admits one operation at a time to a volume's directory, and to its copy
directories  the owner's side: marks, pods, and setting files aside
index        what the owner remembers of a copy
difference   a capture that sends what differs from that index
outlet       the connection to the holder, which is never waited for during a pause
sender       the process that brings these together
store        the holder's side: its files, and their recovery after a power cut
receiving    checks and stages the changes, and commits them
arriving     makes a volume's directory from a copy
attributes   extended attributes, and whether this machine can keep them and the owners
"""

import sys
from pathlib import Path


def sender_command(root: Path) -> list[str]:
    """Return the command of `sender` for a cluster's directory."""
    return [sys.executable, "-I", "-m", "podling.operate.volumes.replication.sender", str(root)]
