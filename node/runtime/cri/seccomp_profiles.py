"""Seccomp profiles, compiled to BPF by the machine's libseccomp.

A profile is `linux.seccomp` of the OCI runtime specification (config-linux.md). Numbers: seccomp.h.
"""

import ctypes
import errno
import functools
import json
import os
import tempfile
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any, Final

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cri import linux_capabilities
from podling.node.runtime.cri.cri_errors import CriError

DENIED: Final = {
    "": "_sysctl add_key create_module get_kernel_syms io_uring_enter io_uring_register "
    "io_uring_setup kexec_file_load kexec_load keyctl migrate_pages move_pages nfsservctl "
    "pivot_root query_module request_key swapoff swapon sysfs uselib userfaultfd ustat vm86 "
    "vm86old",
    "BPF SYS_ADMIN": "bpf",
    "DAC_READ_SEARCH": "open_by_handle_at",
    "PERFMON SYS_ADMIN": "perf_event_open",
    "SYSLOG SYS_ADMIN": "syslog",
    "SYS_ADMIN": "fanotify_init fsconfig fsmount fsopen fspick lookup_dcookie mount mount_setattr "
    "move_mount open_tree quotactl quotactl_fd setdomainname sethostname setns umount umount2 "
    "unshare",
    "SYS_BOOT": "reboot",
    "SYS_CHROOT": "chroot",
    "SYS_MODULE": "delete_module finit_module init_module",
    "SYS_NICE": "get_mempolicy mbind set_mempolicy",
    "SYS_PACCT": "acct",
    "SYS_PTRACE": "kcmp pidfd_getfd process_madvise",
    "SYS_RAWIO": "ioperm iopl",
    "SYS_TIME": "clock_settime clock_settime64 settimeofday stime",
    "SYS_TTY_CONFIG": "vhangup",
}
"""The RuntimeDefault profile: the system calls that fail unless a container has a capability in the
key.
"""

_CLONE_NEWUSER = 0x10000000
_ACTIONS: Final = {
    "SCMP_ACT_KILL": 0, "SCMP_ACT_KILL_THREAD": 0, "SCMP_ACT_KILL_PROCESS": 0x80000000,
    "SCMP_ACT_TRAP": 0x30000, "SCMP_ACT_ERRNO": 0x50000, "SCMP_ACT_TRACE": 0x7FF00000,
    "SCMP_ACT_LOG": 0x7FFC0000, "SCMP_ACT_ALLOW": 0x7FFF0000,
}  # fmt: skip
_OPERATORS: Final = {
    f"SCMP_CMP_{name}": number
    for number, name in enumerate(("NE", "LT", "LE", "EQ", "GE", "GT", "MASKED_EQ"), start=1)
}
_COMPATIBLE: Final = {"x86_64": ["SCMP_ARCH_X86"], "aarch64": ["SCMP_ARCH_ARM"]}
_UNKNOWN_CALL = -1


class _Comparison(ctypes.Structure):
    _fields_ = (
        ("index", ctypes.c_uint), ("operator", ctypes.c_int),
        ("first", ctypes.c_uint64), ("second", ctypes.c_uint64),
    )  # fmt: skip


def is_supported() -> bool:
    """Whether libseccomp is installed."""
    try:
        return bool(_library())
    except OSError:
        return False


def program(security: cri.LinuxContainerSecurityContext) -> str:
    """A container's filter in hexadecimal; empty if it is unconfined. Raises CriError."""
    kind, path = security.seccomp.profile_type, security.seccomp.localhost_ref
    confined = security.HasField("seccomp") and kind != cri.SecurityProfile.Unconfined
    if security.privileged or not confined:
        return ""
    try:
        if kind == cri.SecurityProfile.Localhost:
            return _compile(Path(path.removeprefix("localhost/")).read_text())
        return _compile(json.dumps(_default(linux_capabilities.kept(security))))
    except KeyError as error:
        reason = f"{error} is missing or not supported"
    except (OSError, ValueError, TypeError, AttributeError) as error:
        reason = str(error)
    name = path or "RuntimeDefault"
    raise CriError("invalid_argument", f'cannot load seccomp profile "{name}": {reason}')


def _default(capabilities: Collection[str]) -> dict[str, Any]:
    rules: list[dict[str, Any]] = [
        {"names": calls.split()}
        for allowing, calls in DENIED.items()
        if not any(name in capabilities for name in allowing.split())
    ]
    if "SYS_ADMIN" not in capabilities:
        flag = {"value": _CLONE_NEWUSER, "valueTwo": _CLONE_NEWUSER, "op": "SCMP_CMP_MASKED_EQ"}
        rules.append({"names": ["clone"], "args": [{"index": 0, **flag}]})
        # A filter cannot read its flags; with ENOSYS, libc falls back to clone.
        rules.append({"names": ["clone3"], "errnoRet": errno.ENOSYS})
    return {
        "defaultAction": "SCMP_ACT_ALLOW",
        "architectures": _COMPATIBLE.get(os.uname().machine),
        "syscalls": [{"action": "SCMP_ACT_ERRNO", **rule} for rule in rules],
    }


@functools.cache
def _library() -> ctypes.CDLL:
    library = ctypes.CDLL("libseccomp.so.2")
    library.seccomp_init.restype = ctypes.c_void_p
    return library


@functools.lru_cache(maxsize=32)
def _compile(text: str) -> str:
    library, profile = _library(), json.loads(text)
    default = _action(profile["defaultAction"], profile.get("defaultErrnoRet"))
    context = ctypes.c_void_p(library.seccomp_init(ctypes.c_uint32(default)))
    try:
        for name in profile.get("architectures") or ():
            # Calls of an architecture that could not be added kill the process.
            short = name.removeprefix("SCMP_ARCH_").lower().encode()
            library.seccomp_arch_add(context, library.seccomp_arch_resolve_name(short))
        for rule in profile.get("syscalls") or ():
            if (action := _action(rule["action"], rule.get("errnoRet"))) != default:
                _add_rule(context, action, rule)
        with tempfile.TemporaryFile(buffering=0) as file:
            _check(library.seccomp_export_bpf(context, file.fileno()), "export")
            file.seek(0)
            return file.readall().hex()
    finally:
        library.seccomp_release(context)


def _action(name: str, number: int | None) -> int:
    if name in ("SCMP_ACT_ERRNO", "SCMP_ACT_TRACE"):
        return _ACTIONS[name] | (errno.EPERM if number is None else number & 0xFFFF)
    return _ACTIONS[name]


def _add_rule(context: ctypes.c_void_p, action: int, rule: Mapping[str, Any]) -> None:
    library = _library()
    conditions = [
        _Comparison(each["index"], _OPERATORS[each["op"]], each["value"], each.get("valueTwo", 0))
        for each in rule.get("args") or ()
    ]
    array = (_Comparison * len(conditions))(*conditions)
    for name in rule["names"]:
        number = library.seccomp_syscall_resolve_name(name.encode())
        if number != _UNKNOWN_CALL:  # Profiles are written for many kernels.
            _check(library.seccomp_rule_add_array(context, action, number, len(array), array), name)


def _check(result: int, subject: str) -> None:
    if result < 0:
        raise ValueError(f"{subject}: {os.strerror(-result)}")
