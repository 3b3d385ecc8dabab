"""The table that a conformance run ends with."""

from podling.tools.conformance.results import table


def test_passed_of_run_by_sig_and_level() -> None:
    outcomes = [
        ("node", "P", True),
        ("node", "A", False),
        ("apps", "A", True),
        ("apps", "A", True),
        ("apps", "A", False),
    ]
    assert [line.split() for line in table(outcomes)] == [
        ["SIG", "A", "P", "total"],
        ["apps", "2/3", "-", "2/3"],
        ["node", "0/1", "1/1", "1/2"],
        ["total", "2/4", "1/1", "3/5"],
    ]
