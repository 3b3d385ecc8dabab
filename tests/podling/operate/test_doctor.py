"""Each limit of a machine is named once, with a way to lift it."""

from dataclasses import replace

import pytest

from podling.launcher.checks import machine_limits
from podling.launcher.checks.machine_limits import Abilities
from podling.launcher.checks.setup_commands import System
from podling.node.runtime.shim.protocol import OTHER_LISTENER
from podling.operate import doctor

ALL = {
    "grants": "true",
    "mount_namespace": "root",
    "uid": "0",
    "cgroup_controllers": "cpu memory pids",
    "redirects_sockets": "true",
    "socket_access": "copied",
}
NO_SOCKETS = {"redirects_sockets": "", "socket_access": "none"}


def having(**changes):
    is_loopback = changes.get("mount_namespace") in ("none", "user")
    return Abilities(ALL | changes, low_ports=True, loopback=is_loopback)


def remedies(abilities, system):
    findings = doctor.of_abilities(abilities, system)
    return {check: each.remedy for check, each in findings.items() if not each.ok}


@pytest.mark.parametrize("abilities", [having(), having(**NO_SOCKETS)])
def test_a_machine_without_limits_gets_no_note_and_no_advice(abilities):
    assert machine_limits.describe(abilities) == machine_limits.problems(abilities) == []
    assert all(
        one.ok and not one.remedy for one in doctor.of_abilities(abilities, System()).values()
    )


def test_every_limit_has_the_same_words_everywhere_and_a_remedy():
    tried = having(mount_namespace="none", uid="7", cgroup_controllers="pids", **NO_SOCKETS)
    nothing = replace(tried, low_ports=False)
    findings = doctor.of_abilities(nothing, System()).values()
    assert all(not each.ok and each.remedy for each in findings)
    lines = machine_limits.describe(nothing)
    assert "  cgroups do not enforce the CPU and memory limits of pods" in lines
    for limit in machine_limits.limits(nothing):
        assert lines.count(f"  {limit}") == sum(limit in each.summary for each in findings) == 1
    assert machine_limits.problems(nothing)


def test_the_reminder_of_limits_is_one_line_that_names_the_checks_of_doctor():
    limited = replace(having(cgroup_controllers="pids"), low_ports=False)
    (line,) = machine_limits.remind(limited)
    assert all(name in line for name in (*remedies(limited, System()), "podling doctor"))
    assert machine_limits.remind(having()) == machine_limits.remind(None) == []


def test_one_user_id_is_a_limit_with_its_cause_and_the_way_to_switch():
    single = replace(having(mount_namespace="user", uid="7"), ids_problem="too few")
    finding = doctor.of_abilities(single, System())["user IDs"]
    assert "(too few)" in finding.summary
    assert finding.remedy.endswith("--user-ids subordinate")
    assert machine_limits.limits(having(mount_namespace="subordinate", uid="7")) == []


def test_root_in_a_container_is_told_about_the_container():
    abilities = having(
        mount_namespace="none",
        cgroup_controllers="",
        socket_access="lent",
        socket_access_reason="pidfd_getfd: Operation not permitted",
        other_users_reason="refused",
    )
    privileged = "start the container with --privileged"
    assert remedies(abilities, System(is_root=True, place="container")) == {
        **dict.fromkeys(("isolation", "cgroups", "network"), privileged),
        **dict.fromkeys(("cuts", "policies"), "start the container with --cap-add SYS_PTRACE"),
        "user IDs": "start the container with --cap-add SETUID --cap-add SETGID",
    }
    assert machine_limits.problems(abilities) == []


def test_mirrored_networking_is_named_on_wsl():
    abilities = having(mount_namespace="user", socket_access_reason=OTHER_LISTENER, **NO_SOCKETS)
    wsl = System(kernel="6.6.87.2-microsoft-standard-WSL2")
    assert "networkingMode=NAT" in remedies(abilities, wsl)["pod ports"]


@pytest.mark.parametrize(
    ("system", "problem", "remedy"),
    [
        (System(("ubuntu", "debian")), "newuidmap is not installed", "sudo apt install uidmap"),
        (
            System(("fedora",)),
            "/etc/subuid has no",
            "sudo dnf install shadow-utils && sudo usermod",
        ),
        (System(("debian",), has_newuidmap=True), "not setuid", "sudo apt reinstall uidmap"),
        (System(has_newuidmap=True), "the range 1-9 in /etc/subgid overlaps", "remove that range"),
    ],
)
def test_each_distribution_gets_its_commands_for_user_ids(system, problem, remedy):
    abilities = replace(having(mount_namespace="user", uid="7"), ids_problem=problem)
    assert doctor.of_abilities(abilities, system)["user IDs"].remedy.startswith(remedy)


def test_the_remedy_for_namespaces_fits_what_forbids_them():
    apparmor = "kernel.apparmor_restrict_unprivileged_userns"
    assert f"echo {apparmor}=0 | sudo tee" in System(sysctls={apparmor: "1"}).allow_namespaces()
    assert apparmor not in System(sysctls={apparmor: "0"}).allow_namespaces()
    assert "wsl --set-version" in System(kernel="4.4.0-19041-Microsoft").allow_namespaces()
