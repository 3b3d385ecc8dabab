"""How `podling chaos run` judges what its clients saw."""

import itertools
from dataclasses import replace

from podling.tools.chaos.fault_verdict import FaultVerdict
from podling.tools.chaos.verdict import INITIAL, Access, Traffic, Verdict, check
from podling.tools.simulate.checkers.histories import Recorder

UNKNOWN = object()


def history(*steps):
    """Each step is a request and its response, one after the other."""
    recorder = Recorder(itertools.count().__next__)
    for request, response in steps:
        number = recorder.invoke("client", request)
        if response is not UNKNOWN:
            recorder.returned(number, response)
    return recorder.history()


def test_a_read_of_an_overwritten_value_is_a_violation():
    writes = (Access("a", "v1"), "v1"), (Access("a", "v2"), "v2")
    assert check(history(*writes, (Access("a"), "v2"), (Access("b"), INITIAL)))
    assert "read a -> v1" in str(check(history(*writes, (Access("a"), "v1"))))


def test_two_swaps_cannot_replace_the_same_value():
    first = Access("a", "v1", expected=INITIAL), "v1"
    assert check(history(first, (Access("a", "v2", expected="v1"), "v2")))
    assert not check(history(first, (Access("a", "v2", expected=INITIAL), "v2")))


def test_writes_without_a_response_may_happen_late_or_never_but_not_twice():
    timed_out = [(Access("a", f"v{number}"), UNKNOWN) for number in range(500)]
    late = (Access("a"), INITIAL), (Access("a"), "v7"), (Access("a"), "v3")
    assert check(history(*timed_out, *late))
    assert not check(history(*timed_out, *late, (Access("a"), "v7")))


def test_an_outage_is_the_longest_time_without_a_success():
    ends = [(11.0, True), (12.0, False), (14.5, True), (13.0, False)]
    assert Traffic.of(ends, 10.0, 15.0) == Traffic(requests=4, failed=2, longest_outage=3.5)
    assert Traffic.of(ends, 10.0, 20.0).longest_outage == 5.5


def test_only_broken_promises_fail_a_run():
    outage = Traffic(100, 90, 30.0)
    passed = Verdict(7, 60, (), (), 10, (), True, "", outage, outage, None, 2.0)
    assert passed and passed.to_json()["passed"]
    for change, text in (
        ({"lost_writes": ("write-3",)}, "1 acknowledged write(s) were lost, such as write-3"),
        ({"linearizable": False, "counterexample": "not linearizable"}, "is not linearizable"),
        ({"recovery_seconds": None, "unrecovered": "x crashed"}, "did not recover: x crashed"),
    ):
        failed = replace(passed, **change)
        assert not failed and text in failed.to_json()["violations"][0]
        assert "FAILED; repeat with: --seconds 60 --seed 7" in str(failed)


def verdict_of(*during, sweep):
    calm = Traffic(100, 0, 0.1)
    return Verdict(
        7, 60, (), (), 10, (), True, "", calm, calm, None, 2.0, during=during, sweep=sweep
    )


def test_harm_during_a_fault_fails_a_run_that_has_recovered():
    harmful = FaultVerdict("b", "hit", violations=("x lost a pod",), not_judged=("starved",))
    found = verdict_of(FaultVerdict("a", "hit", 10, 1.5, 0.0), harmful, sweep=True)
    assert not found and found.violations == ("b: x lost a pod",)
    assert [each["result"] for each in found.to_json()["during"]] == ["passed", "failed"]
    assert str(found).startswith("a  passed      longest outage: API 1.5s, Service 0.0s\n")
    assert str(found).endswith("\nFAILED; repeat with: --only b")


def test_the_report_counts_the_checks_that_faults_have_cut_short():
    short = [FaultVerdict("a", "hit", unchecked=names) for names in (("DNS", "restart"), ("DNS",))]
    assert ": DNS (2), restart (1)\n" in str(verdict_of(*short, sweep=False))


def test_a_fault_that_was_not_judged_is_never_called_passed():
    starved = FaultVerdict("a", "hit", not_judged=("starved",))
    for sweep in False, True:
        found = verdict_of(starved, sweep=sweep)
        assert "passed" not in str(found) and "not judged: a: starved" in str(found)
        assert "no violation, but 1 of 1 faults were not judged" in str(found)
        assert bool(found) is not sweep
