"""Copies, moves, captures and recovers the files of volumes.

commands     what `podling volume` does, by writing requests into the volumes' records
agent        the machine agent's routes for volumes, and their clients
replication  keeps a volume's replica on another machine, and makes the volume from it

The controller in `controlplane.controllers.storage.copies` decides what is copied where. The
modules here capture one moment of volumes while their pods run, for replicas and for backups:

trees       lists and opens a volume's files without following its symbolic links
writers     finds the pods and processes that use volumes
pausing     stops those processes, so that the kernel resumes them if we die
spool       the private copies of the files, which are updated block by block
capture     brings these together; its docstring describes the interface
records     the stream in which captures travel and are stored
sending     the process that captures a machine's volumes, and writes that stream
unpacking   makes directories from the stream
"""

import sys
from pathlib import Path


def sender_command(root: Path) -> list[str]:
    """Return the command of `sending` for a cluster's directory.

    Its input is a JSON object with the longest pause in seconds for each volume's directory.
    """
    return [sys.executable, "-I", "-m", "podling.operate.volumes.sending", str(root)]
