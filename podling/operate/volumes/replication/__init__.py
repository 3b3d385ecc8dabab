"""Keeps a copy of each local volume on another machine, and turns that copy into the volume for a
move or recovery.

Users and messages call a volume's replica its *copy*, because their "replica" is a member of the
control plane. The *owner* is the node that has the volume, and the *holder* is the node that has
the copy. These modules carry out the orders of `controllers.storage.copies.disks`. They block, and
run in a thread or a child process of the machine agent.

messages       the orders and their answers, and the sequence of a transfer
changes        the messages in which a volume's changes are sent
locks          allow one operation at a time on a volume's directory, and one on its copy
directories    the owner's side: marks directories, finds their pods, and sets files aside
index          the sizes and hashes from which the owner finds what has changed
difference     a capture that sends only what differs from that index
change_stream  sends the changes, and buffers them while pods are paused
sender         the process that brings these together
store          the holder's side: the copies' files, and their recovery after a power cut
receiving      checks and stages the changes, and commits them
arriving       turns a copy into the volume's directory
attributes     extended attributes, and whether this machine can store them and the owners
"""

import sys
from pathlib import Path


def sender_command(root: Path) -> list[str]:
    """Return the command line that starts the process which sends copies of volumes, for the
    cluster in the directory `root`.
    """
    return [sys.executable, "-I", "-m", "podling.operate.volumes.replication.sender", str(root)]
