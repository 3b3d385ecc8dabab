"""The keeper, a shell loop that is the systemd service's main process and restarts the supervisor.

systemd cannot restart a main process without stopping the whole service, and so its pods. The
keeper needs no Python, so it outlasts upgrades. It ends once its PID file no longer names it.
"""

import contextlib
import os
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

from podling.cluster.layout import Layout
from podling.cluster.private_files import write_private
from podling.node.runtime.cgroups import delegation

VARIABLE = "KEEPER_PID"
"""The environment variable that tells a supervisor which keeper has started it."""
SCRIPT = (
    f'unset PIDFILE; while {VARIABLE}=$$ "$@"; [ -e "$0" ] && read -r pid <"$0" '
    '&& [ "$pid" = $$ ]; do command -p sleep 2; done'
)


def pid_file(layout: Layout) -> Path:
    return layout.root / "run" / "keeper.pid"


def is_wanted(layout: Layout) -> bool:
    """Whether systemd has started this process from a unit that expects a keeper."""
    named = os.environ.get("PIDFILE")
    return named is not None and Path(named).resolve() == pid_file(layout).resolve()


def is_current(layout: Layout, pid: str) -> bool:
    with contextlib.suppress(FileNotFoundError):
        return pid_file(layout).read_text().strip() == pid
    return False


def run(layout: Layout, supervisor: Sequence[str], *, detach: bool) -> NoReturn:
    """Become the keeper. With `detach` a child does, which systemd adopts when a reload ends."""
    argv = ["/bin/sh", "-c", SCRIPT, str(pid_file(layout)), *supervisor]
    if detach:
        delegation.leave_control_cgroup()
        write_private(pid_file(layout), f"{os.posix_spawn(argv[0], argv, os.environ)}\n")
        raise SystemExit
    write_private(pid_file(layout), f"{os.getpid()}\n")
    os.execv(argv[0], argv)
