"""Translates the `extraMounts` of a kind configuration. Pure."""

import os
import re
from pathlib import Path
from typing import Any

from podling.cluster.config import extra_mounts
from podling.node import host_paths
from podling.node.host_paths import Mount
from podling.tools.kind import containerd
from podling.tools.kind.plan import Node, Plan, boolean, text

STATIC_PODS = Path("/etc/kubernetes/manifests")
REFUSED = (
    r"/|/kind|/etc/(kubernetes/(manifests/(kube-(apiserver|controller-manager|scheduler)|etcd).yaml"
    r"|manifests$|pki/(ca|sa|apiserver)\.\w+)|cni|systemd)"
    r"|/etc/containerd/config.toml|/var/lib/kubelet/config.yaml"
    r"|/usr/(local/)?s?bin/(kubelet|kubeadm|containerd|runc)"
)
"""The paths at which a mount replaces or reconfigures a part of kind's node."""
NOT_READ = {
    r"/var/lib/kubelet/config.json|/root/.docker": containerd.NO_LOGINS,
    r"/etc/containerd": containerd.NO_HOSTS_FILES,
    r"/etc/ssl|/usr/(local/)?share/ca-certificates": containerd.NO_AUTHORITIES,
    r"/etc/(hosts|resolv.conf)": "nodes use the machine's file",
    r"/var/(lib/(kubelet|containerd|etcd)|local-path-provisioner|log/(pods|containers)|log$)": (
        "nodes keep these files in the cluster's directory"
    ),
}
"""The paths that kind's nodes use themselves, and what Podling's do instead."""


def apply(plan: Plan, node: Node, entry: dict[str, Any], where: str) -> None:
    source, path = (text(entry.get(key)) for key in ("hostPath", "containerPath"))
    if not source or not path:
        raise ValueError(f"{where}: a mount needs a hostPath and a containerPath")
    is_read_only = boolean(entry.get("readOnly"), "readOnly")
    mount = Mount(host_paths.normalized(path), Path(os.path.abspath(source)), is_read_only)
    if _is_within(mount.path, REFUSED):
        plan.refuse(f"{where}: {path}", "Podling's nodes would not read it")
    for paths, instead in NOT_READ.items():
        if _is_within(mount.path, paths):
            plan.warnings.append(f"the mount at {path} is not used as in kind: {instead}")
            break
    node.mounts.append(mount)
    try:
        plan.add("extra_mount", extra_mounts.entry(node.name, mount))
    except ValueError as error:
        plan.refuse(f"{where}: {source} at {path}", str(error))


def _is_within(path: Path, paths: str) -> bool:
    return bool(re.fullmatch(f"({paths})(/.*)?", str(path)))
