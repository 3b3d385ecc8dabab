"""The evidence that a round needs if no request reaches a pod, as with an operator."""

import pytest

from podling.tools.drill import drills, evidence, findings
from podling.tools.drill.record import WRITE, Request
from tests.podling.tools.drill.records import WEB, life, round_of


def written(kind, pod, needed=WEB, failure="", node=""):
    record = round_of(kind, pod, node=node)
    record.requests.append(Request(WRITE, 11.0, 11.1, 11.0, failure))
    record.needed, record.is_disrupted = {needed: True}, True
    return record


@pytest.mark.parametrize(
    "record",
    [
        written(drills.CRASH, life("a", restarted=11.0)),
        written(drills.EVICT, life("a", deleted=11.0)),
        written(drills.CUT_NODE, life("a"), node="node-1"),
    ],
)
def test_a_fault_of_a_needed_workload_passes_without_a_remark(record):
    assert evidence.why_inconclusive(record) == ""
    assert not list(evidence.remarks(record))


@pytest.mark.parametrize("failure", ["", "error"])
def test_a_fault_of_another_workload_is_inconclusive(failure):
    record = written(drills.CRASH, life("a", restarted=11.0), "deployment/other", failure)
    assert f"not seen to depend on {WEB}; let --read" in evidence.why_inconclusive(record)


@pytest.mark.parametrize(
    ("kind", "node"), [(drills.CRASH, ""), (drills.DRAIN, "node-1"), (drills.CUT_NODE, "node-2")]
)
def test_a_fault_that_stops_no_pod_is_inconclusive(kind, node):
    record = written(kind, life("a"), node=node)
    assert f"no pod of {WEB} was stopped" in evidence.why_inconclusive(record)


@pytest.mark.parametrize(("is_worker", "cause"), [(True, "drops-jobs"), (False, "lost-data")])
def test_a_workload_that_the_commands_do_not_wait_for_is_a_worker(is_worker, cause):
    record = written(drills.CRASH, life("a", restarted=11.0))
    record.needed = {WEB: is_worker}
    assert findings.of_lost(record, {1: 11.0}).cause == cause
