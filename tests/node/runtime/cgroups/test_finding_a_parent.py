"""Where a node puts its cgroups, on machines that are imitated by a thread's own /proc and /run."""

import os
from pathlib import Path

import pytest

from podling.node import rootless
from podling.node.runtime.cgroups import delegation
from podling.node.runtime.cgroups.values import Limits
from tests import abilities
from tests.node.runtime import threads

pytestmark = abilities.needs(abilities.MOUNT)

TOP = Path("/sys/fs/cgroup")
SESSION = "user.slice/session.scope"
MS_READ_ONLY = 0x1021


def write(path, text=""):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)


def unified(own, controllers="cpuset cpu io memory pids"):
    write("/proc/self/mountinfo", f"30 24 0:26 / {TOP} rw - cgroup2 cgroup2 rw\n")
    write("/proc/self/cgroup", f"0::/{own}\n")
    return make_cgroup(own, controllers)


def make_cgroup(name, controllers="cpu memory pids"):
    write(TOP / name / "cgroup.controllers", controllers)
    write(TOP / name / "cgroup.subtree_control")
    return TOP / name


def legacy():
    names = ("cpu,cpuacct", "memory", "pids")
    mounts = (f"31 24 0:27 / {TOP}/{name} rw - cgroup cgroup rw,{name}\n" for name in names)
    write("/proc/self/mountinfo", "".join(mounts))
    write("/proc/self/cgroup", "".join(f"1:{name}:/own\n" for name in names))
    for name in names:
        (TOP / name / "own").mkdir(parents=True)


def systemd(program, script):
    Path("/run/systemd/system").mkdir(parents=True, exist_ok=True)
    write(f"/run/bin/{program}", f'#!/bin/sh\necho "$@" >/run/asked\n{script}\n')
    os.chmod(f"/run/bin/{program}", 0o755)


def make_read_only():
    threads.mount("none", TOP, flags=MS_READ_ONLY)


@pytest.fixture
def on_machine(monkeypatch):
    """Runs a function where neither the real cgroups nor the real systemd can be reached."""
    monkeypatch.setenv("PATH", "/run/bin")

    def run(work):
        def covered():
            for path in ("/proc", "/run", "/sys"):
                threads.mount("tmpfs", path, "tmpfs")
            TOP.mkdir(parents=True)
            threads.mount("tmpfs", TOP, "tmpfs")
            work()

        threads.in_thread(covered, threads.MOUNTS)

    return run


def test_in_v1_it_uses_its_own_cgroups_if_it_may_write_there(on_machine, monkeypatch):
    @on_machine
    def _():
        legacy()
        found = delegation.find_parent("node").directories
        assert (found["cpuacct"], found["cgroup"]) == (f"{TOP}/cpu,cpuacct/own", f"{TOP}/pids/own")
        assert delegation.offer("node") == {
            "cgroup_controllers": "cpu memory pids",
            "cgroup_reason": "",
        }
        assert delegation.memory_limit_file() == f"{TOP}/memory/own/memory.limit_in_bytes"
        assert delegation.cpu_limit_file() == f"{TOP}/cpu,cpuacct/own/cpu.cfs_quota_us"
        make_read_only()
        assert delegation.offer("node")["cgroup_reason"] == "no cgroup hierarchy is writable"
        monkeypatch.setenv(rootless.VARIABLE, "1000")
        assert delegation.offer("node")["cgroup_reason"] == delegation.ONLY_V1


def test_at_the_top_of_a_containers_tree_its_processes_make_way_for_controllers(on_machine):
    @on_machine
    def _():
        unified("")
        write(TOP / "cgroup.type", "domain")
        write(TOP / "cgroup.procs", "77")
        write(leaf := TOP / delegation.LEAF / "cgroup.procs")
        assert delegation.offer("node")["cgroup_reason"] == ""
        assert not leaf.read_text(), "an offer moves no process"
        for own in ("", delegation.LEAF):  # A second node finds the same.
            write("/proc/self/cgroup", f"0::/{own}\n")
            assert set(delegation.find_parent("node").directories.values()) == {str(TOP)}
        assert leaf.read_text() == "77"
        enabled = (TOP / "cgroup.subtree_control").read_text().split()
        assert sorted(enabled) == ["+cpu", "+io", "+memory", "+pids"]


def test_the_machines_root_cgroup_keeps_its_processes_and_missing_controllers_are_named(on_machine):
    @on_machine
    def _():
        unified("", "memory")
        assert delegation.find_parent("node").controllers == ["memory"]
        assert not (TOP / delegation.LEAF).exists()
        reason = delegation.offer("node")["cgroup_reason"]
        assert reason == f"{delegation.NOT_DELEGATED}: cpu, pids"


def test_without_systemd_an_undelegated_cgroup_has_no_controllers(on_machine):
    @on_machine
    def _():
        own = unified(SESSION)
        assert delegation.find_parent("node").directories == {"cgroup": str(own)}
        files = delegation.memory_limit_file(), delegation.cpu_limit_file()
        assert files == (f"{own}/memory.max", f"{own}/cpu.max")
        make_read_only()
        with pytest.raises(OSError, match=f"{own} is not writable, and {delegation.NO_SYSTEMD}"):
            delegation.find_parent("node")


@pytest.mark.parametrize(("user", "bus"), [("0", "--system"), ("1000", "--user")])
def test_systemd_is_asked_for_a_delegated_scope(on_machine, monkeypatch, user, bus):
    monkeypatch.setenv(rootless.VARIABLE, user)

    @on_machine
    def _():
        unified(SESSION)
        scope = make_cgroup("node.scope")
        write(f"/run/user/{user}/bus")
        environment = 'echo "$XDG_RUNTIME_DIR $DBUS_SESSION_BUS_ADDRESS" >/run/environment'
        systemd("busctl", f"{environment}; echo 0::/node.scope >/proc/self/cgroup")
        assert delegation.find_parent("node").directories["memory"] == str(scope)
        asked = Path("/run/asked").read_text()
        assert asked.startswith(f"{bus} call org.freedesktop.systemd1 /org/freedesktop/systemd1 ")
        assert ".Manager StartTransientUnit ssa(sv)a(sa(sv)) node.scope fail " in asked
        assert f" PIDs au 1 {os.getpid()} Delegate b true TasksMax t {2**64 - 1} " in asked
        own = f"/run/user/{user}"
        assert Path("/run/environment").read_text() == f"{own} unix:path={own}/bus\n"


@pytest.mark.parametrize(
    ("user", "file", "reason"),
    [
        ("0", "none", "Access denied"),
        ("1000", "bus", "Access denied"),
        ("1000", "systemd/private", delegation.NO_USER_BUS),
        ("1000", "none", delegation.NO_USER_MANAGER),
    ],
)
def test_a_refusal_of_systemd_is_explained(on_machine, monkeypatch, user, file, reason):
    monkeypatch.setenv(rootless.VARIABLE, user)

    @on_machine
    def _():
        unified(SESSION)
        write(f"/run/user/{user}/{file}")
        systemd("busctl", "echo Access denied >&2; exit 1")
        make_read_only()
        assert delegation.offer("node")["cgroup_reason"].endswith(f"delegates none ({reason})")


@pytest.mark.parametrize("answer", ["yes", "no"])
@pytest.mark.parametrize(
    ("parent", "manager"), [("system.slice", "--system"), ("user@7.service/app.slice", "--user")]
)
def test_a_service_keeps_its_pods_if_it_delegates(on_machine, parent, manager, answer):
    @on_machine
    def _():
        unified(f"{parent}/podling.service")
        systemd("systemctl", f"echo Delegate={answer}")
        assert bool(delegation.find_parent("node").controllers) == (answer == "yes")
        asked = Path("/run/asked").read_text()
        assert asked == f"{manager} show --property=Delegate podling.service\n"


def test_a_reload_moves_to_the_daemons_of_its_service(on_machine):
    @on_machine
    def _():
        procs = unified("podling.service") / delegation.LEAF / "cgroup.procs"
        delegation.leave_control_cgroup()
        assert not procs.exists()
        unified("podling.service/.control")
        for _ in range(2):
            delegation.leave_control_cgroup()
        assert procs.read_text() == "0"


def test_all_pods_together_get_half_of_the_scarcer_kind_of_task(on_machine):
    @on_machine
    def _():
        write("/proc/sys/kernel/pid_max", "4194304\n")
        write("/proc/sys/kernel/threads-max", "1000\n")
        assert delegation.node_limits() == Limits(cpu_shares=1024 * os.cpu_count(), pids=500)
