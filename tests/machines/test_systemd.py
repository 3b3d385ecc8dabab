"""`podling install` under a real systemd, which runs as in a container.

It has a cgroup of its own, sees the host read-only, and knows none of the host's units.
"""

import json
import os
import shlex
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.machines.lan import HOME, USER, Lan, Machine, until
from tests.vm.service import diary_pod
from tests.waiting import eventually

SYSTEMD = "/lib/systemd/systemd"
CHECKOUT = shlex.quote(str(Path(__file__).resolve().parents[2]))
pytestmark = [
    pytest.mark.skipif(
        not (
            os.path.exists("/usr/bin/dbus-daemon")
            and any(Path("/lib").glob("*/security/pam_systemd.so"))
        ),
        reason="needs systemd and D-Bus (apt install libpam-systemd dbus)",
    ),
]

BOOT = f"""
mount -t tmpfs -o mode=755 none /run
mkdir -p /run/units /run/dev/pts /run/dev/shm {HOME}/var/lib/systemd
cd /lib/systemd/system
cp dbus.s* user@.service user-runtime-dir@.service /run/units
cd /run/units
for name in sysinit basic; do echo '[Unit]' >$name.target; done
printf '[Unit]\\nWants=dbus.service logind.service\\n' >multi-user.target
printf '[Service]\\nBusName=org.freedesktop.login1\\nExecStart={SYSTEMD}-logind\\n' >logind.service
mount --bind /run/units /lib/systemd/system
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty /run/dev
mount --bind /run/dev /dev
# The checkout stays visible even if it is below /tmp or /var.
mkdir /run/checkout
mount --bind -o ro {CHECKOUT} /run/checkout
mount --bind {HOME}/var /var
ln -sfn /run /var/run
for empty in /tmp /lib/systemd/*-generators; do mount -t tmpfs none $empty; done
mkdir -p {CHECKOUT}
mount --bind /run/checkout {CHECKOUT}
(cat /etc/passwd; echo 'tester:*:{USER}:{USER}::{HOME}:/bin/sh') >/run/passwd
mount --bind /run/passwd /etc/passwd
mount --bind -o ro /proc/sys /proc/sys
umount -R /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
for host in / /sys; do mount -o remount,bind,ro $host; done
cd /
exec env -i container=test {SYSTEMD} --system --unit=multi-user.target
"""


class SystemdMachine(Machine):
    """Commands run below systemd from `start` to `crash`."""

    def __init__(self, lan: Lan, cgroup: Path) -> None:
        super().__init__(lan, 1)
        self._cgroup = cgroup
        self._systemd: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        unshare = "unshare --cgroup --ipc --pid --fork --mount-proc"
        script = f'echo 0 >{self._cgroup}/cgroup.procs; exec {unshare} sh -ec "$0"'
        self._systemd = subprocess.Popen([*self.enter(), "sh", "-ec", script, BOOT])
        procs = self._cgroup / "init.scope" / "cgroup.procs"
        eventually(lambda: bool(procs.read_text()), 60, lambda: "systemd")
        eventually(lambda: not self.run("loginctl").returncode, 60, lambda: self.root("systemctl"))

    def crash(self) -> None:
        if self._systemd is not None:
            (self._cgroup / "cgroup.kill").write_text("1")
            self._systemd.wait()
            self._systemd = None
        events = self._cgroup / "cgroup.events"
        eventually(lambda: "populated 0" in events.read_text(), 60, events.read_text)
        for child in sorted(self._cgroup.glob("*/**/"), reverse=True):
            child.rmdir()

    def enter(self) -> list[str]:
        if self._systemd is None:
            return super().enter()
        pid = (self._cgroup / "init.scope" / "cgroup.procs").read_text().split()[0]
        login = self._cgroup / "login"
        login.mkdir(exist_ok=True)
        return ["sh", "-ec", f'echo 0 >{login}/cgroup.procs; exec nsenter -a -t {pid} "$@"', "sh"]


@pytest.fixture
def machine(lan: Lan) -> Iterator[SystemdMachine]:
    mounts = map(str.split, Path("/proc/mounts").read_text().splitlines())
    root = next((path for _, path, kind, *_ in mounts if kind == "cgroup2"), "")
    if not os.access(root, os.W_OK):
        pytest.skip("systemd needs a cgroup of version 2")
    cgroup = Path(tempfile.mkdtemp(prefix="podling-test-", dir=root))
    cgroup.chmod(0o755)
    made = SystemdMachine(lan, cgroup)
    try:
        made.boot()
        made.start()
        yield made
    finally:
        made.crash()
        made.power_off()
        cgroup.rmdir()


@pytest.mark.ci_root(only=["root"])
@pytest.mark.parametrize("lan", [0, USER], ids=["root", "user"], indirect=True)
def test_the_service_has_the_cluster_also_after_down_and_a_reboot(
    lan: Lan, machine: SystemdMachine
) -> None:
    systemctl = f"XDG_RUNTIME_DIR=/run/user/{USER} systemctl --user" if lan.user else "systemctl"

    def check_runs_in_service() -> None:
        machine.wait_until_well()
        found = machine(
            "for pid in $(pgrep -f '[.]podling'); do grep -s ^0: /proc/$pid/cgroup; done; true"
        )
        # A user's shim may ask for a scope of its own, podling-*.scope.
        assert {".slice/podling" in line for line in found.splitlines()} == {True}, found

    machine(f"podling up --advertise {machine.address}")
    if lan.user:  # Without polkit only root may.
        assert "loginctl enable-linger tester" in machine.refuses("podling install")
        machine.root("loginctl enable-linger tester")
        eventually(
            lambda: not machine.run(systemctl).returncode, 60, lambda: machine.root("systemctl")
        )
    assert "starts at boot" in machine("podling install")
    check_runs_in_service()
    other = "mkdir other; cp .podling/cluster.yaml other; podling install --dir other"
    assert "choose another --unit" in machine.refuses(other)
    volume = {"hostPath": {"path": f"{HOME}/diaries", "type": "DirectoryOrCreate"}}
    machine(
        f"echo {shlex.quote(json.dumps(diary_pod('web', volume)))} | podling kubectl create -f -"
    )
    for stop in ("podling down", f"{systemctl} stop podling"):
        eventually(lambda: "started" in machine("cat diaries/web; true"), 90, lambda: "the pod")
        assert machine(f"{stop} >&2 && cat diaries/web").split()[-2:] == ["started", "stopped"]
        assert machine("grep -c started diaries/web").strip() == "1"
        machine("rm diaries/web && podling up")
        check_runs_in_service()
    machine.crash()
    machine.start()
    check_runs_in_service()
    machine("podling down --purge")
    assert machine.run(f"{systemctl} is-active podling").stdout == "inactive\n"
    assert not machine.layout.root.exists()
    assert "removed" in machine("podling uninstall")

    machine("podling up --replicas 1 --nodes 0 && podling kubectl create configmap kept")
    assert "the data stays" in machine("podling install --unit other && podling uninstall")
    assert not machine.run("pgrep -f '[.]podling'").stdout
    assert machine.run(f"{systemctl} cat other").returncode
    machine("podling up && podling kubectl get configmap kept")
    assert "no service is installed" in machine("podling uninstall")


@pytest.mark.ci_root
@pytest.mark.parametrize("lan", [USER], ids=["user"], indirect=True)
def test_a_user_s_pods_stop_before_systemd_kills_all_services_of_that_user(
    machine: SystemdMachine,
) -> None:
    manager, drop_ins = f"user@{USER}.service", "/etc/systemd/system/user@.service.d"
    machine.root(
        f"mkdir -p {drop_ins}; printf '[Service]\\nTimeoutStopSec=20\\n' >{drop_ins}/timeout.conf; "
        f"systemctl daemon-reload; loginctl enable-linger tester; systemctl start {manager}"
    )
    machine("podling up --replicas 1 --nodes 1")
    *_, warning, line = machine("podling install").splitlines()
    assert "systemd gives your services only 20s" in warning
    volume = {"hostPath": {"path": f"{HOME}/diaries", "type": "DirectoryOrCreate"}}
    pod = diary_pod("web", volume, lifecycle={"preStop": {"exec": {"command": ["sleep", "600"]}}})
    pod["spec"]["terminationGracePeriodSeconds"] = 600
    machine.apply(pod)
    until(machine, "cat diaries/web", "started")

    machine.root(f"systemctl stop {manager}")

    assert machine("cat diaries/web").split() == ["started", "stopped"]
    machine.root(line.replace("sudo ", ""))
    assert machine.root(f"systemctl show -P TimeoutStopUSec {manager}") == "30min\n"


@pytest.mark.release
@pytest.mark.parametrize("lan", [0, USER], ids=["root", "user"], indirect=True)
def test_pods_outlive_the_supervisor(lan: Lan, machine: SystemdMachine) -> None:
    systemctl = f"XDG_RUNTIME_DIR=/run/user/{USER} systemctl --user" if lan.user else "systemctl"
    supervisor = "grep -o '[0-9]\\+' .podling/run/supervisor.lock"
    main = f"{systemctl} show --value -p MainPID podling"
    if lan.user:
        machine.root("loginctl enable-linger tester")
        until(machine, systemctl)
    machine("podling up --replicas 1 --nodes 1")
    unit = machine("podling install").split()[1]
    volume = {"hostPath": {"path": f"{HOME}/diaries", "type": "DirectoryOrCreate"}}
    machine.apply(diary_pod("web", volume))
    until(machine, "cat diaries/web", "started")

    for name in ("KILL", "TERM"):
        pid = machine(supervisor).strip()
        machine(f"kill -{name} {pid}")
        until(machine, f"{supervisor} | grep -vx {pid}")

    machine("echo 'typo: 1' >>.podling/cluster.yaml")
    assert "typo" in machine.refuses("podling status")
    machine("sed -i /^typo/d .podling/cluster.yaml")

    machine(f"kill -KILL $({main}) $({supervisor})")
    until(machine, "podling status", "the supervisor is not running")
    machine("podling up")

    # Earlier releases wrote neither these lines nor the supervisor's version.
    machine(f"sed -i /^ExecReload/,/^RestartForce/d {unit} && {systemctl} daemon-reload")
    pid = machine(f"rm .podling/run/supervisor.version && {supervisor}")
    assert f"updating {unit}" in machine("podling up")
    assert machine(supervisor) != pid
    assert machine(f"ps -o ppid= $({supervisor})").split() == machine(main).split()
    assert ".control" not in machine(f"grep ^0: /proc/$({supervisor})/cgroup")

    # A unit that only does not wait for its disk is mended without a new supervisor.
    pid = machine(f"sed -i /^RequiresMounts/d {unit} && {systemctl} daemon-reload && {supervisor}")
    assert f"updating {unit}" in machine("podling up")
    assert machine(supervisor) == pid
    assert ".podling" in machine(f"{systemctl} show -p RequiresMountsFor podling")

    assert machine("cat diaries/web").split() == ["started"]
    assert machine(f"{systemctl} stop podling; cat diaries/web").split() == ["started", "stopped"]
    assert machine.run(f"{systemctl} is-active podling").stdout == "inactive\n"
