"""Keeps this machine's processes running, and has systemd do that from boot on.

The supervisor only notices that a process is missing. `podling up` starts it, in a process of its
own: with whatever version is installed by then, and inside the unit's cgroup.
"""

import os
import shlex
import signal
import subprocess
import sys
from pathlib import Path

from podling.launcher import cluster_file
from podling.launcher.forking import fork_client, process_lock
from podling.launcher.layout import Layout

NAME = "supervisor"
INTERVAL, INTERVAL_MAX = 1.0, 30.0
"""Seconds between two looks; doubled while `up` fails."""
UP_SECONDS = 20

UNIT = """\
# Written by `podling install`.
[Unit]
Description=Podling
Wants=network-online.target
After=network-online.target time-sync.target remote-fs.target
ConditionPathExists={cluster_file}

[Service]
ExecStart={podling} supervise
ExecStop={podling} down
Environment={path}
Restart=on-failure
RestartSec=2
# Pods get cgroups below this one, and one that runs out of memory ends only itself.
Delegate=yes
OOMPolicy=continue
TasksMax=infinity
TimeoutStopSec=180

[Install]
WantedBy={target}
"""


def command(layout: Layout, *arguments: str) -> list[str]:
    """Of this installation's command line, for this cluster."""
    return [sys.executable, "-I", "-m", "podling", "--dir", str(layout.root), *arguments]


def spawn(layout: Layout, *arguments: str) -> "subprocess.Popen[bytes]":
    """Start a command that may outlive this process."""
    return subprocess.Popen(command(layout, *arguments), start_new_session=True)


def supervise(layout: Layout) -> None:
    """Start what is missing, until SIGTERM. Raises LauncherError and AlreadyRunning."""
    process_lock.hold(layout.lock(NAME))
    # An exception, so that `subprocess.call` ends an `up` that is under way.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    interval = INTERVAL
    while True:
        names = (fork_client.NAME, *cluster_file.load(layout.cluster_file).process_names)
        missing = any(process_lock.holder(layout.lock(name)) is None for name in names)
        failed = missing and subprocess.call(command(layout, "up", f"--timeout={UP_SECONDS}"))
        interval = min(2 * interval, INTERVAL_MAX) if failed else INTERVAL
        signal.sigtimedwait((), interval)


def start_service(layout: Layout) -> bool:
    """Start the service that `podling install` made, if there is one; whether that worked."""
    return _control(layout, "start")


def stop_service(layout: Layout) -> None:
    """Stop it and wait, or its ExecStop could stop the next cluster in this folder."""
    if "SERVICE_RESULT" not in os.environ:  # systemd.exec(5): set for ExecStop
        _control(layout, "stop")


def _control(layout: Layout, verb: str) -> bool:
    if not layout.service.exists():
        return False
    *systemctl, _, name = shlex.split(layout.service.read_text())
    return not subprocess.call([*systemctl, verb, name])


def unit(layout: Layout, *, user: bool) -> str:
    """The text of a systemd service; `user`: for a user's own service manager."""
    return UNIT.format(
        podling=" ".join(_quoted(word).replace("$", "$$") for word in command(layout)),
        cluster_file=str(layout.cluster_file).replace("%", "%%"),
        path=_quoted(f"PATH={os.environ.get('PATH', os.defpath)}"),
        target="default.target" if user else "multi-user.target",
    )


def unit_directory(*, user: bool) -> Path:
    """Where systemd looks for the units of an administrator, or of this user (systemd.unit(5))."""
    if not user:
        return Path("/etc/systemd/system")
    return Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config") / "systemd" / "user"


def _quoted(word: str) -> str:
    """systemd.syntax(7)."""
    return '"' + word.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%") + '"'
