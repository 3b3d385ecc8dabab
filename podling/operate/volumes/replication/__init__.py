"""Keeps a copy of each local volume on another machine, and turns that copy into the volume for a
move or recovery.

Users and messages call a volume's replica its *copy*, because their "replica" is a member of the
control plane. The *owner* is the node that has the volume, and the *holder* is the node that has
the copy. These modules carry out the orders of `controllers.storage.copies.disks`. They block, and
run in a thread or a child process of the machine agent.

messages     the orders and their answers, and the sequence of a transfer
locks        allow one operation at a time on a volume's directory, and one on its copy
directories  the owner's side: marks directories, finds their pods, and sets files aside
sender       captures a group of volumes, and gives each moment its version
holder       the owner's connections to the holder
process      runs the senders of a machine
store        the holder's side: the copies' metadata, their commits, and recovery after a power cut
format_1     migrates the copies of the previous format
staging      checks the incoming changes of one volume
receiving    commits those of a group
arriving     turns a copy into the volume's directory
"""

import sys
from pathlib import Path


def sender_command(root: Path) -> list[str]:
    """Return the command line that starts the process which sends copies of volumes, for the
    cluster in the directory `root`.
    """
    return [sys.executable, "-I", "-m", "podling.operate.volumes.replication.process", str(root)]
