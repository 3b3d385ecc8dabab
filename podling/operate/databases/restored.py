"""Makes a PostgreSQL that comes out of a backup a lone primary.

Its standby is not restored with it, so it would wait for that at each commit, and keep its log for
it. A single machine has no agent that could change that later.
"""

import contextlib
import os
import shutil
from pathlib import Path

from podling.kube.objects.database_roles import OWN_NAME
from podling.operate.databases import configuration
from podling.operate.databases.configuration import PASSWORD, SETTINGS, SIGNAL
from podling.operate.databases.data_directory import DataDirectory
from podling.operate.volumes.trees import Tree


def detach(volume: Path) -> None:
    """Remove what ties a volume's server to our standby, if it has either. Raises OSError."""
    try:
        if (directory := DataDirectory.find(volume)) is None:
            return
        text, is_prepared = directory.read(SETTINGS), bool(directory.read(PASSWORD))
    except OSError:  # We never give a standby to a server whose files are like that.
        return
    if (alone := configuration.without_standby(text)) != text:
        directory.write(SETTINGS, alone)
    if is_prepared and not configuration.setting(alone, "primary_conninfo"):
        directory.remove(SIGNAL)  # The backup has met a takeover.
    with contextlib.closing(Tree(volume)) as tree:
        path = os.fsencode(Path(directory.path, "pg_replslot"))
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            slots = tree.folder(path)
            for name in os.listdir(slots):
                if name.startswith(OWN_NAME):
                    shutil.rmtree(name, ignore_errors=True, dir_fd=slots)
