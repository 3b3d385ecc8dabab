"""The seccomp profiles of the places, as the OCI runtime specification writes them."""

import errno
import json
import os
from pathlib import Path

PODMAN_PROFILE = Path("/usr/share/containers/seccomp.json")
ALLOW = "SCMP_ACT_ALLOW"
REFUSE = "SCMP_ACT_ERRNO"
CLONE_NEWUSER = 0x10000000
ANY_NAMESPACE = 0x7E020000
NEED_SYS_ADMIN = (
    "fsconfig", "fsmount", "fsopen", "fspick", "mount", "mount_setattr", "move_mount", "open_tree",
    "pivot_root", "sethostname", "setns", "umount", "umount2",
)  # fmt: skip
ONLY_PODMAN_ALLOWS = {
    *NEED_SYS_ADMIN, "clone", "clone3", "get_mempolicy", "keyctl", "mbind", "pidfd_getfd", "reboot",
    "set_mempolicy", "syslog", "unshare",
}  # fmt: skip


def like_docker(capabilities):
    """Podman's default profile, without what Docker's refuses, such as namespaces and mounts."""
    architecture = {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]

    def applies(rule):
        wanted = rule.get("includes", {})
        return (
            architecture in wanted.get("arches", [architecture])
            and set(capabilities).issuperset(wanted.get("caps", ()))
            and set(capabilities).isdisjoint(rule.get("excludes", {}).get("caps", ()))
        )

    rules = [
        rule | {"names": sorted(set(rule["names"]) - ONLY_PODMAN_ALLOWS)}
        for rule in json.loads(PODMAN_PROFILE.read_text())["syscalls"]
        if rule["action"] == ALLOW and applies(rule)
    ]
    rules += [
        {"names": ["clone"], "action": ALLOW, "args": _without_flags(ANY_NAMESPACE)},
        # A filter cannot read the flags of clone3. With this error, libc falls back to clone.
        {"names": ["clone3"], "action": REFUSE, "errnoRet": errno.ENOSYS},
    ]
    # Without them, an unknown call's number would be taken for another architecture's, and kill.
    others = {"amd64": ["SCMP_ARCH_X86", "SCMP_ARCH_X32"], "arm64": ["SCMP_ARCH_ARM"]}
    return {"defaultAction": REFUSE, "architectures": others[architecture], "syscalls": rules}


def like_ubuntu():
    """AppArmor on Ubuntu 24.04 allows a user namespace, but no use of the capabilities in it."""
    rules = [
        {"names": [*NEED_SYS_ADMIN, "chroot"], "action": REFUSE},
        {"names": ["unshare"], "action": REFUSE, "args": _without_flags(CLONE_NEWUSER)},
    ]
    return {"defaultAction": ALLOW, "syscalls": rules}


def with_listener(socket_path):
    """A process can have only one listener. This one waits for a call that nothing makes."""
    rules = [{"names": ["acct"], "action": "SCMP_ACT_NOTIFY"}]
    return {"defaultAction": ALLOW, "syscalls": rules, "listenerPath": str(socket_path)}


def _without_flags(flags):
    return [{"index": 0, "op": "SCMP_CMP_MASKED_EQ", "value": flags, "valueTwo": 0}]
