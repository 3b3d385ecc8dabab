"""The restrictions of a container's process, applied to a thread that then ends."""

import ctypes
import errno
import json
import os
import signal

import pytest

from podling.node.cripb import api_pb2 as cri
from podling.node.runtime.cri import seccomp_profiles
from podling.node.runtime.cri.cri_errors import CriError
from podling.node.runtime.shim.isolation import privileges
from podling.node.runtime.shim.protocol import ProcessSpec
from tests import abilities
from tests.node.runtime.threads import in_thread, status

pytestmark = pytest.mark.also_as_root

LIBC = ctypes.CDLL(None, use_errno=True)
SETS = ("CapEff", "CapPrm", "CapBnd")
CHOWN, SETPCAP, SYS_ADMIN, SYSLOG, UNKNOWN = 0, 8, 21, 34, 63
PR_GET_PDEATHSIG = 2
CLONE3 = 435


def drop(**values):
    privileges.drop(ProcessSpec(("app",), {}, "/", **values), switch_user=False)


def error_of(result):
    return ctypes.get_errno() if result < 0 else 0


def confined(look, no_new_privileges=False, **security):
    program = seccomp_profiles.program(cri.LinuxContainerSecurityContext(**security))

    def work():
        drop(seccomp=program, no_new_privileges=no_new_privileges)
        return look()

    return in_thread(work)


@abilities.needs(abilities.CONTAINERS)
def test_withheld_capabilities_are_gone_for_good_and_the_others_stay():
    def work():
        drop(withheld=(CHOWN, UNKNOWN, SYS_ADMIN, SYSLOG))
        return [int(status(name), 16) for name in SETS], status("NoNewPrivs")

    lost = 1 << CHOWN | 1 << SYS_ADMIN | 1 << SYSLOG
    expected = [int(status(name), 16) & ~lost for name in SETS]
    assert in_thread(work) == (expected, status("NoNewPrivs"))


def test_a_process_that_cannot_shrink_its_bounding_set_can_gain_nothing_at_all():
    def work():
        drop(withheld=(SETPCAP,))
        drop(withheld=(CHOWN,))
        return status("NoNewPrivs"), int(status("CapEff"), 16) & 1 << CHOWN

    assert in_thread(work) == ("1", 0)


@pytest.mark.parametrize("is_asked", [True, False])
def test_new_privileges_are_forbidden_on_request_and_it_dies_with_the_shim(is_asked):
    def work():
        drop(no_new_privileges=is_asked)
        number = ctypes.c_int()
        LIBC.prctl(PR_GET_PDEATHSIG, ctypes.byref(number))
        return status("NoNewPrivs"), number.value

    assert in_thread(work) == ("1" if is_asked else status("NoNewPrivs"), signal.SIGKILL)


@pytest.mark.parametrize("no_new_privileges", [True, False])
def test_the_default_profile_refuses_what_the_containers_capabilities_do_not_cover(
    no_new_privileges,
):
    def look():
        """These calls change nothing if they are let through."""
        return {
            "unshare": error_of(LIBC.unshare(0)),
            "chroot": error_of(LIBC.chroot(b"")),
            "clone3": error_of(LIBC.syscall(CLONE3, None, 0)),
        }

    def with_capabilities(**changes):
        profile = {"profile_type": "RuntimeDefault"}
        return confined(look, no_new_privileges, seccomp=profile, capabilities=changes)

    unconfined = look()
    assert with_capabilities() == unconfined | {"unshare": errno.EPERM, "clone3": errno.ENOSYS}
    swapped = with_capabilities(add_capabilities=["SYS_ADMIN"], drop_capabilities=["SYS_CHROOT"])
    assert swapped == unconfined | {"chroot": errno.EPERM}


@pytest.mark.parametrize(
    "security",
    [
        {},
        {"seccomp": {"profile_type": "Unconfined"}},
        {"seccomp": {"profile_type": "RuntimeDefault"}, "privileged": True},
    ],
)
def test_an_unconfined_or_privileged_container_has_no_filter(security):
    assert seccomp_profiles.program(cri.LinuxContainerSecurityContext(**security)) == ""


def localhost(folder, *rules, default="SCMP_ACT_ALLOW"):
    (folder / "profile").write_text(json.dumps({"defaultAction": default, "syscalls": rules}))
    return {"profile_type": "Localhost", "localhost_ref": f"localhost/{folder}/profile"}


@pytest.mark.parametrize(
    ("operator", "refused"),
    [
        ("NE", [0, 1, 3]),
        ("LT", [0, 1]),
        ("LE", [0, 1, 2]),
        ("EQ", [2]),
        ("GE", [2, 3]),
        ("GT", [3]),
        ("MASKED_EQ", [0, 1]),
    ],
)
def test_a_rule_applies_to_the_calls_whose_arguments_match(tmp_path, operator, refused):
    condition = {"index": 1, "op": f"SCMP_CMP_{operator}", "value": 2}
    rule = {"action": "SCMP_ACT_ERRNO", "errnoRet": errno.EXDEV, "args": [condition]}
    profile = localhost(tmp_path, rule | {"names": ["of_another_kernel", "listen"]})
    errors = confined(lambda: [error_of(LIBC.listen(-1, n)) for n in range(4)], seccomp=profile)
    assert errors == [errno.EXDEV if n in refused else errno.EBADF for n in range(4)]


@pytest.mark.parametrize(
    ("action", "error"),
    [("ALLOW", errno.EBADF), ("ERRNO", errno.EPERM), ("TRACE", errno.ENOSYS)],
)
def test_a_rules_action_decides_how_the_call_ends(tmp_path, action, error):
    profile = localhost(tmp_path, {"action": f"SCMP_ACT_{action}", "names": ["listen"]})
    assert confined(lambda: error_of(LIBC.listen(-1, 0)), seccomp=profile) == error


def test_a_profile_with_an_unsupported_action_is_refused(tmp_path):
    profile = localhost(tmp_path, default="SCMP_ACT_NOTIFY")
    with pytest.raises(
        CriError, match=f"{tmp_path}/profile\": 'SCMP_ACT_NOTIFY' is missing or not"
    ):
        confined(os.getpid, seccomp=profile)
