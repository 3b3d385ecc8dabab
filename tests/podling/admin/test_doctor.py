"""Each limit of a machine is named once, with a way to lift it."""

from dataclasses import replace

import pytest

from podling.admin import doctor
from podling.admin.setup_commands import System
from podling.launcher import machine_limits
from podling.launcher.machine_limits import Abilities

ALL = Abilities("root", frozenset({"cpu", "memory", "pids"}), low_ports=True)
NOTHING = Abilities("none", frozenset({"pids"}), low_ports=False)


def findings(abilities):
    return (
        doctor.isolation(abilities, "why", System()),
        doctor.cgroups(abilities, System()),
        doctor.user_ids(abilities, System(), has_cluster=False),
        doctor.low_ports(abilities),
    )


def test_a_machine_without_limits_gets_no_note_and_no_advice():
    assert machine_limits.describe(ALL) == []
    assert all(each.ok and not each.remedy for each in findings(ALL))


def test_every_limit_has_a_line_and_a_remedy():
    _, *lines = machine_limits.describe(NOTHING)
    assert len(lines) == 4
    assert "the CPU and memory limits" in lines[2]
    assert all(not each.ok and each.remedy for each in findings(NOTHING))


def test_one_user_id_is_a_limit_with_its_cause_or_the_way_to_switch():
    single = replace(ALL, namespaces="user")
    assert "--user-ids subordinate" in machine_limits.limits(single)[0]
    assert "(too few)" in machine_limits.limits(replace(single, ids_problem="too few"))[0]
    assert machine_limits.limits(replace(ALL, namespaces="subordinate")) == []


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
    abilities = replace(ALL, namespaces="user", ids_problem=problem)
    assert doctor.user_ids(abilities, system, has_cluster=False).remedy.startswith(remedy)


def test_the_remedy_for_namespaces_fits_what_forbids_them():
    apparmor = "kernel.apparmor_restrict_unprivileged_userns"
    assert f"echo {apparmor}=0 | sudo tee" in System(sysctls={apparmor: "1"}).allow_namespaces()
    assert apparmor not in System(sysctls={apparmor: "0"}).allow_namespaces()
    assert "wsl --set-version" in System(kernel="4.4.0-19041-Microsoft").allow_namespaces()
