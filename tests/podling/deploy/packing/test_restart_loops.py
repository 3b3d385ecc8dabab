"""A pod's writes stop causing restarts, but a person's last edit is never lost."""

from pathlib import Path

from podling.deploy.packing.restart_loops import RestartLoops

FILE = {Path("a")}


def restarts(*changes):
    """Return the seconds at which a file that changes at these seconds causes a restart."""
    loops = RestartLoops()
    found = []
    for now in range(100):
        if loops.unblocked(now) or (now in changes and not loops.blocked(FILE, now)):
            loops.restarted = now
            found.append(now)
    return found


def test_many_quick_edits_of_a_file_cause_one_more_restart_after_they_stop():
    assert restarts(0, 2, 4, 6, 8, 50) == [0, 2, 4, 19, 50]


def test_a_file_that_changes_after_every_restart_stops_causing_restarts():
    assert restarts(0, 1, 2, 3, 15) == [0, 1, 2, 14]


def test_a_file_that_changes_every_second_causes_only_three_restarts():
    assert restarts(*range(100)) == [0, 1, 2]
