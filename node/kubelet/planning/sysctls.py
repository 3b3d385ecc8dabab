"""Checks which sysctls a pod may set. Pure.

Kubernetes documentation, "Using sysctls in a Kubernetes Cluster"; the texts are the kubelet's.
"""

from collections.abc import Sequence
from fnmatch import fnmatchcase
from typing import Final

from podling.kube.objects.meta import Object

SAFE: Final = (
    "kernel.shm_rmid_forced", "net.ipv4.ip_local_port_range", "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.ip_unprivileged_port_start", "net.ipv4.ping_group_range", "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl", "net.ipv4.tcp_keepalive_probes", "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_rmem", "net.ipv4.tcp_syncookies", "net.ipv4.tcp_wmem",
)  # fmt: skip


def of(pod: Object) -> dict[str, str]:
    """Return a pod's sysctls with dots as separators: `net/a/eth0.1` becomes `net.a.eth0/1`."""
    given = (pod["spec"].get("securityContext") or {}).get("sysctls") or ()
    return {_dotted(sysctl["name"]): sysctl["value"] for sysctl in given}


def forbidden(pod: Object, allowed_unsafe: Sequence[str]) -> str:
    """Return why a pod's sysctls are forbidden, or "". `allowed_unsafe` has patterns like
    `net.*`.
    """
    for name in of(pod):
        if name not in SAFE and not any(fnmatchcase(name, each) for each in allowed_unsafe):
            return f'forbidden sysctl: "{name}" not allowlisted'
        namespace, field = ("net", "hostNetwork") if name.startswith("net.") else ("ipc", "hostIPC")
        if pod["spec"].get(field):
            return f'forbidden sysctl: "{name}" not allowed with host {namespace} enabled'
    return ""


def _dotted(name: str) -> str:
    return name.translate(str.maketrans("./", "/.")) if "/" in name.partition(".")[0] else name
