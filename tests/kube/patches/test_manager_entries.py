from podling.kube.patches import manager_entries
from podling.kube.patches.manager_entries import ANCIENT, UPDATE, UPDATERS_MAX, Writer

TIME = "2026-01-01T00:00:00Z"


def test_joined_entries_stay_one_entry_for_each_version() -> None:
    """Even where all were written in one second, so that names decide which are the oldest."""
    entries = [Writer(ANCIENT, UPDATE, "v1").entry({"f:a": {}}, TIME)]
    for number in range(UPDATERS_MAX):
        writer = Writer(f"a{number}", UPDATE, "v1" if number else "v2")
        entries.append(writer.entry({f"f:{number}": {}}, TIME))
    capped = manager_entries.capped(manager_entries.ordered(entries))
    assert len(capped) == UPDATERS_MAX
    (ancient,) = (entry for entry in capped if entry["manager"] == ANCIENT)
    assert ancient["fieldsV1"] == {"f:a": {}, "f:1": {}}


def test_those_who_apply_are_not_joined() -> None:
    entries = [Writer(f"a{n}", "Apply", "v1").entry({"f:a": {}}, TIME) for n in range(20)]
    assert manager_entries.capped(entries) == entries
