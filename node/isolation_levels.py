"""The isolation levels of Podling's runtime, and the features that a level can lack. Pure.

CRI has no message for this. The levels are the runtime's handlers, and its verbose `Status` has
`info["capabilities"]`, a JSON object whose `levels` maps each to the features that it lacks on this
machine. A runtime that reports no levels, such as containerd, lacks nothing.
"""

import enum
from collections.abc import Collection
from typing import Final

PROCESS: Final = "process"
SANDBOXED: Final = "sandboxed"
CONTAINER: Final = "container"
LEVELS: Final = (PROCESS, SANDBOXED, CONTAINER)
"""The isolation levels, from the weakest to the strongest."""


class Feature(enum.StrEnum):
    """A pod feature that an isolation level may be unable to provide."""

    NAMESPACES = enum.auto()
    """Mount, PID, IPC and UTS namespaces."""
    USER_IDS = enum.auto()
    SUPPLEMENTAL_GROUPS = enum.auto()
    """A pod has all its user and group IDs, and not just one."""
    PRIVILEGES = enum.auto()
    """Support for privileged containers and added capabilities."""
    MOUNT_PROPAGATION = enum.auto()
    IPC_SYSCTLS = enum.auto()
    NETWORK_NAMESPACE = enum.auto()
    NETWORK_PRIVILEGES = enum.auto()
    """`NET_RAW` and `NET_ADMIN` apply to the network of a pod without `hostNetwork`."""
    OWN_PORTS = enum.auto()
    """A server that binds all addresses gets only the pod's, by a namespace or by redirection."""
    SCTP = enum.auto()
    """Support for SCTP as the protocol of a host port."""
    USER_NAMESPACE = enum.auto()
    SECCOMP = enum.auto()
    SECURITY_MODULES = enum.auto()
    """Support for AppArmor and SELinux."""
    CPU_LIMITS = enum.auto()
    MEMORY_LIMITS = enum.auto()


MASKED_PATHS: Final = (
    "/proc/acpi", "/proc/asound", "/proc/interrupts", "/proc/kcore", "/proc/keys",
    "/proc/latency_stats", "/proc/sched_debug", "/proc/scsi", "/proc/timer_list",
    "/proc/timer_stats", "/sys/devices/virtual/powercap", "/sys/firmware",
)  # fmt: skip
READ_ONLY_PATHS: Final = ("/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger")
"""The paths that `procMount: Default` makes read-only; it also masks MASKED_PATHS."""


def default_level(available: Collection[str]) -> str:
    """The strongest of the `available` levels; empty if there is none."""
    return next((level for level in reversed(LEVELS) if level in available), "")


def sysctl_feature(name: str) -> Feature:
    """Return the feature that is needed to set this sysctl for one pod."""
    return Feature.NETWORK_NAMESPACE if name.startswith("net") else Feature.IPC_SYSCTLS
