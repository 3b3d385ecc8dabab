"""The last steps before a container's exec: capabilities, user and groups, the seccomp filter.

Runs in a forked child. Every function raises OSError rather than leave a restriction out.
"""

import errno
import os
from collections.abc import Sequence

from podling.node.runtime.shim import linux
from podling.node.runtime.shim.protocol import ProcessSpec


def drop(spec: ProcessSpec, *, switch_user: bool) -> None:
    """Restrict this process as `spec` says; its ids change only with `switch_user`."""
    program = bytes.fromhex(spec.seccomp)
    withhold(spec.withheld)
    if program and not spec.no_new_privileges:
        # Needs CAP_SYS_ADMIN, which the next step loses. Otherwise it comes last, as in runc, so
        # that a strict profile need not allow the calls made here.
        _load_filter(program)
    if switch_user:
        _switch_user(spec)
    if spec.withheld:
        linux.remove_capabilities(spec.withheld)
    linux.die_with_parent()
    if spec.no_new_privileges:
        linux.forbid_new_privileges()
        if program:
            _load_filter(program)


def withhold(capabilities: Sequence[int]) -> None:
    """Prevent this process from ever gaining these capabilities by exec."""
    for number in capabilities:
        try:
            linux.withhold_capability(number)
        except PermissionError:  # Without CAP_SETPCAP the bounding set cannot change.
            linux.forbid_new_privileges()
            return
        except OSError as error:
            if error.errno != errno.EINVAL:  # This kernel does not know it.
                raise


def _switch_user(spec: ProcessSpec) -> None:
    if set(spec.groups) != set(os.getgroups()) and (spec.group is not None or spec.groups):
        os.setgroups(spec.groups)
    if spec.group is not None:
        os.setresgid(spec.group, spec.group, spec.group)
    if spec.user is not None:
        os.setresuid(spec.user, spec.user, spec.user)


def _load_filter(program: bytes) -> None:
    try:
        linux.load_seccomp_filter(program)
    except PermissionError:
        linux.forbid_new_privileges()
        linux.load_seccomp_filter(program)
