"""The notes of `podling status` that deserve an alert, although the cluster still works."""

from collections.abc import Iterator, Mapping

from podling.diagnosis.problems import Problem
from podling.launcher.checks.health import DISK_FREE_MIN
from podling.launcher.checks.setup_commands import RESTART
from podling.traffic.ports.low_ports import ALLOW_WEB_PORTS

DISK_FREE_LOW = 1 << 30
"""Below this many bytes, there is still time to act before pods are evicted."""


def low_disks(free: Mapping[str, int | None]) -> Iterator[Problem]:
    """`free` has the bytes by machine. The only machine of a cluster has no name."""
    for name, left in free.items():
        if left is not None and DISK_FREE_MIN <= left < DISK_FREE_LOW:
            disk = f"the disk of {name or 'this machine'}"
            text = f"{disk} is getting full ({left >> 20} MiB are free): free some space"
            yield Problem.of_machine("disk-full", name, text)


def different_ports(has_low_ports: Mapping[str, bool | None]) -> Iterator[Problem]:
    """Name the machines whose nodes may not use ports 80 and 443, if others may."""
    allowed = ", ".join(name for name, has in has_low_ports.items() if has)
    for name, has in has_low_ports.items():
        if allowed and has is False:
            text = (
                f"{name} serves Ingresses on ports 10080 and 10443, unlike {allowed} on 80 and "
                f"443. Run on {name}: {ALLOW_WEB_PORTS}; {RESTART}"
            )
            yield Problem.of_machine("ingress-ports", name, text)
