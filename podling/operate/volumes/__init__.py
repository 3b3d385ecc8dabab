"""Copies, moves, captures and recovers the files of volumes.

commands     what `podling volume` does, by writing requests into the volumes' records
agent        the machine agent's routes for volumes, and their clients
capture      captures moments of volumes while their pods run, for replicas and for backups
replication  keeps a volume's replica on another machine, and makes the volume from it

The controller in `controlplane.controllers.storage.copies` decides what is copied where. Replicas
and backups share these modules:

trees       opens a volume's files without following its symbolic links
attributes  reads and writes their extended attributes
records     frames the messages
changes     the messages that a capture sends
content     the files that the changes build, and the database that names them
unpacking   checks the entries of a volume, and creates them

These are for backups alone:

backup_stream  the stream in which volumes travel to a backup and are stored
sending        the process that captures a machine's volumes, and writes that stream
restoring      makes directories from the stream
last_backups   the record of the last backups
restore_uploads  the projects' backups that are being uploaded
"""

import sys
from pathlib import Path


def sender_command(root: Path, *, is_base_backup: bool = False) -> list[str]:
    """Return the command of `sending` for a cluster's directory, or that of `databases.sending`.

    Its input is a JSON object with the longest pause in seconds for each volume's directory.
    """
    package = "databases" if is_base_backup else "volumes"
    return process_command(f"podling.operate.{package}.sending", root)


def process_command(module: str, root: Path) -> list[str]:
    return [sys.executable, "-I", "-m", module, str(root)]
