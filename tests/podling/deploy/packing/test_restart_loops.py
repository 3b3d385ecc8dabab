"""A pod's writes stop causing restarts, but a person's last edit is never lost."""

from pathlib import Path

from podling.deploy.packing.restart_loops import RestartLoops

FILE = {Path("a")}


def restarts(*changes):
    """Return the seconds at which a file that changes at these seconds causes a restart."""
    loops = RestartLoops()
    found = []
    for now in range(100):
        if loops.released(now) or (now in changes and not loops.held(FILE, now)):
            loops.restarted = now
            found.append(now)
    return found


def test_the_last_of_many_quick_edits_restarts_later():
    assert restarts(0, 2, 4, 6, 8, 50) == [0, 2, 4, 19, 50]


def test_a_file_that_follows_even_that_restart_is_a_pods():
    assert restarts(0, 1, 2, 3, 15) == [0, 1, 2, 14]


def test_a_file_that_never_rests_stays_held():
    assert restarts(*range(100)) == [0, 1, 2]
