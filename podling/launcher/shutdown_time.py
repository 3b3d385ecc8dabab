"""The time that an ordinary user's service really gets when the machine shuts down.

Whatever the service's own unit says, systemd kills all of `user@UID.service` after that unit's
timeout. It is two minutes by default, and some distributions make it a few seconds.
"""

import contextlib
import math
import os
import re
import subprocess
import time
from typing import Final

from podling.aiokit.timing import durations
from podling.launcher import supervision

WANTED: Final = 1800.0
"""The timeout in the unit of `podling install`."""
STEP_SHARE: Final = 0.75
"""The part of the remaining time that a step may take, such as the stopping of the pods."""
ASK_SECONDS: Final = 2.0
_UNITS: Final = {"us": 1e-6, "ms": 1e-3, "s": 1, "min": 60, "h": 3600}


def left() -> float:
    """Return the seconds until systemd kills this process, which is infinite unless it will."""
    manager = _manager() if supervision.is_exec_stop() and os.geteuid() != 0 else {}
    if manager.get("ActiveState") != "deactivating":
        return math.inf
    now = time.clock_gettime(time.CLOCK_MONOTONIC)
    began = int(manager.get("ActiveExitTimestampMonotonic") or 0) / 1e6 or now
    return max(began + _timeout(manager) - now, 0.0)


def fitting(grace: int | None) -> int | None:
    """Return a limit of the pods' grace periods with which they stop before systemd kills them."""
    if (seconds := left()) == math.inf:
        return grace
    most = max(int(seconds * STEP_SHARE), 1)
    return most if grace is None else min(grace, most)


def advice() -> str:
    """Return how root extends this user's time, or "" if it suffices."""
    if (seconds := _timeout(_manager())) >= WANTED:
        return ""
    # Of all drop-ins, the one with the last name wins, and Ubuntu's is `timeout.conf`.
    file = f"/etc/systemd/system/{_unit()}.d/zz-podling.conf"
    return (
        f"at a shutdown, systemd gives your services only {durations.show(seconds)}, so pods get "
        "less than that to stop. To allow them their grace periods, run:\n"
        f"  printf '[Service]\\nTimeoutStopSec={WANTED / 60:g}min\\n' | "
        f"sudo install -D -m 644 /dev/stdin {file} && sudo systemctl daemon-reload"
    )


def _unit() -> str:
    return f"user@{os.geteuid()}.service"


def _manager() -> dict[str, str]:
    """Return some properties of this user's service manager, or none if systemd does not tell."""
    wanted = "--property=ActiveState,ActiveExitTimestampMonotonic,TimeoutStopUSec"
    with contextlib.suppress(OSError, subprocess.SubprocessError):
        text = subprocess.check_output(
            ["systemctl", "show", wanted, _unit()],
            text=True,
            timeout=ASK_SECONDS,
            stderr=subprocess.DEVNULL,
        )
        return dict(line.partition("=")[::2] for line in text.splitlines())
    return {}


def _timeout(manager: dict[str, str]) -> float:
    """Read a span such as `1min 30s`. One of days or more counts as infinite."""
    parts = re.findall(r"([\d.]+)([a-z]+)", manager.get("TimeoutStopUSec", ""))
    return sum(float(number) * _UNITS.get(unit, math.inf) for number, unit in parts) or math.inf
