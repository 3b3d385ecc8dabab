"""Tells the machine's root from an ordinary user who is root only in a cluster's user namespace.

Both have the UID 0, and may give files and processes any ID. Only the first may mount, create
devices or change the machine's network. The environment holds the answer, so that it survives an
exec, as the namespace does.
"""

import os
from typing import Final, Literal

VARIABLE: Final = "PODLING_ROOTLESS_UID"


def is_active() -> bool:
    """Return whether this process is in a cluster's user namespace."""
    return os.geteuid() == 0 and VARIABLE in os.environ


def id_count(kind: Literal["uid", "gid"]) -> int:
    """Return the number of user or group IDs that pods can have with subordinate IDs."""
    with open(f"/proc/self/{kind}_map") as lines:
        return sum(int(line.split()[2]) for line in lines)


def is_real_root() -> bool:
    return machine_uid() == 0


def machine_uid() -> int:
    """Return this process's UID outside of a cluster's user namespace."""
    return int(os.environ[VARIABLE]) if is_active() else os.geteuid()
