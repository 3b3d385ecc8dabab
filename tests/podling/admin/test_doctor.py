"""Each limit of a machine is named once, with a way to lift it."""

from podling.admin import doctor
from podling.launcher import machine_limits
from podling.launcher.machine_limits import Abilities

ALL = Abilities("root", frozenset({"cpu", "memory", "pids"}), low_ports=True)
NOTHING = Abilities("none", frozenset({"pids"}), low_ports=False)


def findings(abilities):
    return (
        doctor.isolation(abilities, "why"),
        doctor.cgroups(abilities),
        doctor.low_ports(abilities),
    )


def test_a_machine_without_limits_gets_no_note_and_no_advice():
    assert machine_limits.describe(ALL) == []
    assert all(each.ok and not each.remedy for each in findings(ALL))


def test_every_limit_has_a_line_and_a_remedy():
    _, *lines = machine_limits.describe(NOTHING)
    assert len(lines) == 3
    assert "the CPU and memory limits" in lines[1]
    assert all(not each.ok and each.remedy for each in findings(NOTHING))
