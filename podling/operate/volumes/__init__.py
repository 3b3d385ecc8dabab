"""Captures one moment of volumes while their pods run, and makes volumes from such a capture.

trees       lists and opens a volume's files without following its symbolic links
writers     finds the pods and processes that use volumes
pausing     stops those processes, so that the kernel resumes them if we die
spool       the private copies of the files, which are updated block by block
capture     brings these together; its docstring describes the interface
records     the stream in which captures travel and are stored
sending     the process that captures a machine's volumes, and writes that stream
unpacking   makes directories from the stream
room        keeps all of this from filling a disk
copies      keeps a volume's copy on another machine, and makes the volume from it
"""

import sys
from pathlib import Path


def sender_command(root: Path) -> list[str]:
    """Return the command of `sending` for a cluster's directory.

    Its input is a JSON object with the longest pause in seconds for each volume's directory.
    """
    return [sys.executable, "-I", "-m", "podling.operate.volumes.sending", str(root)]
