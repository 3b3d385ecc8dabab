"""A user without the variables of a login finds their systemd, or learns what is missing."""

import shlex
import shutil

import pytest

from tests.machines.lan import ROOTLESS, until

pytestmark = pytest.mark.ci_root


RUNTIME = f"/run/user/{ROOTLESS}"
FINDING = """
from podling.operate import doctor
from podling.launcher.checks import machine_limits, setup_commands
from podling.node.runtime.cgroups import delegation
abilities = machine_limits.Abilities({"mount_namespace": "user"} | delegation.offer("a"), True)
print(doctor.of_abilities(abilities, setup_commands.System())["cgroups"])
"""
BUS = f"""<busconfig><listen>unix:path={RUNTIME}/bus</listen><policy context="default">
<allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>"""


@pytest.mark.parametrize("lan", [ROOTLESS], indirect=True)
def test_each_missing_part_is_named_until_the_users_bus_answers(lan):
    if not all(map(shutil.which, ("busctl", "dbus-daemon"))):
        pytest.skip("this needs the packages systemd and dbus-daemon")
    machine, ask = lan[1], f"python -c {shlex.quote(FINDING)}"
    machine.root("findmnt -lnt cgroup -o TARGET | xargs -r umount --lazy")
    if machine.run("findmnt -t cgroup2").returncode:
        pytest.skip("cgroup v2 is not mounted")
    assert "systemd is not running" in machine(ask)
    machine.root("mkdir -p /run/systemd/system")
    assert "enable-linger" in machine(ask)
    machine.root(f"install -d -o {ROOTLESS} {RUNTIME} {RUNTIME}/systemd/private")
    assert "dbus-user-session" in machine(ask)

    # No systemd is on this bus, so its refusal shows that the call has arrived.
    machine(f"echo '{BUS}' >bus.conf; dbus-daemon --config-file=bus.conf >bus.log 2>&1 &")
    until(machine, ask, "org.freedesktop.systemd1")
    roots = "XDG_RUNTIME_DIR=/run/user/0 DBUS_SESSION_BUS_ADDRESS=unix:path=/run/user/0/bus"
    assert "org.freedesktop.systemd1" in machine(f"{roots} {ask}")
