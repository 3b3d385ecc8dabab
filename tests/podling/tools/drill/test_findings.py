"""From what was observed in a round to its findings. The fault begins at time 10."""

import pytest

from podling.cluster.config.timings import PROFILES
from podling.cluster.state import sightings
from podling.cluster.state.sightings import Sighting
from podling.tools.drill import findings
from podling.tools.drill.causes import IGNORABLE
from podling.tools.drill.record import Request
from podling.tools.drill.remedies import Adviser
from tests.podling.tools.drill.records import WEB, found, leaving, life, request, round_of


def remedy_of(finding, record, lag):
    return Adviser(finding, record, lag).remedy().text


def test_refusals_after_sigterm_are_counted_at_their_pod():
    record = round_of("rollout", leaving("a"), leaving("b", 13), life("c", 10.1))
    for start, pod in ((10.5, "a"), (12.1, "a"), (13.5, "b")):
        request(record, start, "broken", pod, sightings.REFUSED)
    (finding,) = findings.of_failures(record)
    assert finding.summary == (
        "2 requests were refused by a in the 2.0 s after its SIGTERM, while it was still an "
        "endpoint. Another 1 failed the same way at other pods."
    )


def test_an_error_is_traced_to_the_backend_that_refused_meanwhile():
    api = "deployment/api"
    record = round_of("drain", life("a"), leaving("b", workload=api), life("c", workload=api))
    request(record, 11, "error", "a")
    record.traffic.append(Sighting(11.005, sightings.REFUSED, "ip-b", "ip-a:7"))
    request(record, 11.5, "error", "a")
    assert found(record) == [("no-prestop", api), ("unknown", WEB)]


def test_a_refusal_of_one_request_does_not_explain_another():
    record = round_of("rollout", life("a"), leaving("b"))
    request(record, 11, "error", "a", seconds=1)
    request(record, 11.5, "broken", "b", sightings.REFUSED)
    assert found(record) == [("unknown", WEB), ("no-prestop", WEB)]


@pytest.mark.parametrize(
    ("pod", "start", "cause"),
    [
        (leaving("a"), 9.9, "cut-off-by-sigterm"),
        (leaving("a"), 11, "no-prestop"),
        (leaving("a", pre_stop=5), 16, "cut-off-by-sigterm"),
        (leaving("a", pre_stop=5), 11, "unknown"),
        (leaving("a", kills={"main": 40.1}), 39.6, "sigterm-ignored"),
    ],
)
def test_the_cause_of_a_lost_connection_depends_on_how_far_its_pod_had_stopped(pod, start, cause):
    record = round_of("rollout", pod, life("b"))
    request(record, start, "broken", "a", seconds=0.5)
    assert found(record) == [(cause, WEB)]


def test_a_kill_is_a_finding_without_a_failed_request():
    record = round_of("rollout", leaving("a", kills={"main": 40.1}), leaving("b"))
    (finding,) = findings.of_kills(record)
    assert "main of a still ran 30 s after its SIGTERM" in finding.summary


@pytest.mark.parametrize(("success", "cause"), [(20, "ready-too-soon"), (13, "unknown")])
def test_errors_of_a_new_pod_are_a_late_start_only_if_it_had_not_served_yet(success, cause):
    record = round_of("rollout", life("a"), life("new", 11))
    request(record, success, "", "new")
    request(record, 15, "error", "new")
    assert found(record) == [(cause, WEB)]


def test_a_pod_that_inherits_an_address_is_blamed_only_when_the_proxies_know_it():
    heir = life("heir", 11.5)
    heir.address = "ip-a"
    record = round_of("rollout", leaving("a"), life("b"), heir)
    request(record, 11.8, "broken", "a", sightings.REFUSED)
    request(record, 14, "broken", "a", sightings.REFUSED)
    assert found(record) == [("no-prestop", WEB), ("ready-too-soon", WEB)]


@pytest.mark.parametrize(
    ("kind", "node", "nodes", "cause"),
    [
        ("rollout", "", ["node-1"], "recreate"),
        ("evict", "", ["node-1"], "one-replica"),
        ("evict", "", ["node-1", "node-2"], "no-budget"),
        ("drain", "node-1", ["node-1", "node-1"], "one-node"),
    ],
)
def test_a_time_without_pods_is_explained_by_how_they_went(kind, node, nodes, cause):
    old = [leaving(f"old{n}", pre_stop=5, node=each) for n, each in enumerate(nodes)]
    record = round_of(kind, *old, life("new", 20), node=node)
    request(record, 15.5, "broken", "old0", sightings.REFUSED)
    request(record, 21.9, "refused")
    request(record, 30, "refused")
    assert found(record) == [(cause, WEB), ("unknown", WEB)]


def test_a_workload_behind_no_service_is_not_blamed():
    record = round_of("drain", life("a"), leaving("b", workload="deployment/worker"))
    record.serving = {WEB}
    request(record, 15, "error", "a")
    (finding,) = findings.of_failures(record)
    assert finding.summary.endswith("5.0 s after the start of the fault. The cause is unknown.")
    assert "at 0.1 s, b got SIGTERM" in finding.seen


@pytest.mark.parametrize(
    ("kind", "start", "is_allowed"),
    [
        ("command", 9, True),
        ("command", 11, False),
        ("crash", 39, True),
        ("crash", 46, False),
        ("cut-node", 39, True),
        ("cut-node", 41, False),
        ("kill-node", 46, True),
        ("kill-node", 76, False),
        ("restart-all", 90, True),
    ],
)
def test_when_a_request_may_fail(kind, start, is_allowed):
    record = round_of(kind, life("a"), ended=45)
    request(record, start, "refused")
    assert (not found(record)) == is_allowed


@pytest.mark.parametrize(
    ("survivors", "last", "estimate"), [([], 22, 353), ([life("b")], 16, 52), ([life("b")], 11, 1)]
)
def test_upstream_s_outage_has_the_waits_that_the_application_needed(survivors, last, estimate):
    lost = life("a", node="node-2")
    lost.readiness.append((14, False))
    record = round_of("kill-node", lost, life("new", 20), *survivors, node="node-2", ended=25)
    request(record, last, "refused")
    assert findings.upstream_outage(record, PROFILES["local"]) == estimate
    assert bool(findings.missing_redundancy(record)) == (not survivors)


def test_only_requests_that_may_have_met_a_closing_connection_are_doubted():
    record = round_of("rollout", leaving("a", pre_stop=5), life("b"))
    request(record, 15.1, "broken", "a", may_have_crossed=True)
    assert findings.are_doubtful(record, list(findings.of_failures(record)))
    assert not findings.are_doubtful(record, [findings.of_lost(record, {1: 12.0})])
    request(record, 15.1, "broken", "a")
    assert not findings.are_doubtful(record, list(findings.of_failures(record)))


def test_calm_lasts_from_the_last_failure_until_the_oldest_request_in_flight():
    record = round_of("crash")
    request(record, 12, "refused")
    record.requests.append(Request("url", start=20, end=20.1, settled=15))
    assert record.calm_seconds(["url"], since=10) == 3
    assert record.calm_seconds(["url", "silent"], since=10) < 0


@pytest.mark.parametrize(("start", "cause"), [(10, "unknown"), (11, "no-prestop"), (15, "unknown")])
def test_a_pod_behind_an_ingress_controller_is_blamed_by_the_time(start, cause):
    record = round_of("rollout", life("edge", workload="deployment/edge"), leaving("a"), life("b"))
    request(record, start, "error", "edge")
    (finding,) = findings.of_failures(record)
    assert finding.cause == cause
    assert ("probably failed at a" in finding.summary) == (cause == "no-prestop")


@pytest.mark.parametrize(("kind", "count"), [("cut-node", 0), ("drain", 1)])
def test_a_kill_on_a_node_that_was_lost_is_not_the_application_s_fault(kind, count):
    record = round_of(kind, leaving("a", kills={"main": 12.1}), node="node-1")
    assert len(list(findings.of_kills(record))) == count


@pytest.mark.parametrize(
    ("killed", "words"), [(12.1, "Raise"), (40.1, "Have the program of main exit")]
)
def test_a_short_grace_period_is_to_be_raised_first(killed, words):
    record = round_of("rollout", leaving("a", kills={"main": killed}))
    (finding,) = findings.of_kills(record)
    assert remedy_of(finding, record, 2).startswith(words)


@pytest.mark.parametrize(("created", "words"), [(11, "a and b had the claim"), (14, "Acknowledge")])
def test_lost_data_is_traced_to_two_pods_on_one_claim(created, words):
    old = leaving("a", 12, gone=13, claims={"data"})
    record = round_of("rollout", old, life("b", created, claims={"data"}))
    assert remedy_of(findings.of_lost(record, {1: 9}), record, 2).startswith(words)


@pytest.mark.parametrize(("kind", "cause"), [("rollout", "recreate"), ("evict", "one-replica")])
def test_a_single_database_is_advised_neither_a_hook_nor_a_second_pod(kind, cause):
    record = round_of(kind, leaving("a", claims={"data"}), life("b", 14))
    request(record, 11, "broken", "a", sightings.REFUSED)
    (finding,) = findings.of_failures(record)
    assert f"--ignore {cause}" in remedy_of(finding, record, 2)


def test_a_slow_failover_is_described_whole_and_not_charged_to_kubernetes():
    record = round_of("cut-node", life("a"), life("b", node="node-2"), node="node-1", ended=42)
    request(record, 11, "timeout")
    request(record, 41, "timeout")
    (finding,) = findings.of_failures(record)
    assert "2 requests failed from 1.0 to 31.0 s after" in finding.summary
    assert "at 32.0 s, node-1 was brought back" in finding.seen
    assert "--recovery" in remedy_of(finding, record, 2)
    assert findings.upstream_outage(record, PROFILES["local"]) is None


def test_an_outage_of_another_workload_outweighs_a_guess_by_the_time():
    record = round_of("drain", leaving("a"), life("b"), leaving("db", workload="statefulset/db"))
    request(record, 11, "error")
    assert found(record) == [("one-replica", "statefulset/db")]


def test_a_signal_counts_only_for_a_pod_that_was_deleted():
    record = round_of("rollout", life("a"), life("b", deleted=10.5))
    record.see_nodes(Sighting(11, sightings.SIGTERM, uid=uid, container="main") for uid in "ab")
    assert [each.signals for each in record.lives.values()] == [{}, {"main": 11}]


def test_standbys_that_are_unready_during_a_failover_do_not_wait_for_a_new_pod():
    members = life("a"), life("b", node="node-2")
    for each in members:
        each.readiness.append((14, False))
    record = round_of("kill-node", *members, life("new", 35), node="node-1", ended=40)
    request(record, 33, "refused")
    assert findings.upstream_outage(record, PROFILES["local"]) is None


def test_a_kill_counts_beside_a_lost_node_but_not_for_a_pod_that_was_never_ready():
    elsewhere = leaving("a", kills={"main": 12.1}, node="node-2")
    starting = leaving("b", kills={"main": 12.1}, node="node-2")
    starting.readiness = [(1, False)]
    (finding,) = findings.of_kills(round_of("cut-node", elsewhere, starting, node="node-1"))
    assert "main of a" in finding.summary


def test_failures_during_the_search_for_a_cause_do_not_count():
    record = round_of("rollout", life("a"))
    record.judged_until = 20
    request(record, 21, "refused")
    assert found(record) == []


@pytest.mark.parametrize(
    ("kind", "causes", "is_doubtful"),
    [
        ("rollout", ["unknown", "no-prestop", "cut-off-by-sigterm"], True),
        ("rollout", ["unknown", "lost-data"], False),
        ("rollout", [], False),
        ("command", ["unknown"], False),
    ],
)
def test_a_round_is_repeated_only_if_all_its_findings_are_doubtful(kind, causes, is_doubtful):
    some = [findings.Finding(cause, WEB, "") for cause in causes]
    assert findings.are_doubtful(round_of(kind), some) == is_doubtful


def test_an_unknown_cause_may_be_ignored_but_lost_data_may_not():
    assert {"unknown", "one-replica"} <= set(IGNORABLE)
    assert "lost-data" not in IGNORABLE


@pytest.mark.parametrize(
    ("times", "period"),
    [
        ((12, 12), "2.0 s after"),
        ((8, 9), "from 2.0 to 1.0 s before"),
        ((8, 13), "from 2.0 s before to 3.0 s after"),
    ],
)
def test_lost_values_are_named_with_when_they_were_acknowledged(times, period):
    record = round_of("crash", leaving("a", 12, pre_stop=1), life("b", 11))
    finding = findings.of_lost(record, {7: times[0], 5: times[1]})
    assert finding.lost == [5, 7]
    assert finding.summary == (
        f"The application lost 2 values that it had acknowledged {period} the start of the fault."
    )
    assert finding.seen == [
        "the first is 5, and the last is 7",
        "at 1.0 s, b was Ready",
        "at 2.0 s, a was deleted",
        "at 3.0 s, a got SIGTERM",
    ]


@pytest.mark.parametrize(
    ("kind", "lives", "start", "summary"),
    [
        (
            "evict",
            [leaving("a", 40), life("b", 44)],
            43,
            f"1 request failed while {WEB} had no Ready pod for 4.0 s. It has only one replica.",
        ),
        (
            "crash",
            [leaving("a", 40), life("b", 44)],
            43,
            f"Requests did not succeed again within 30 s: {WEB} had no Ready pod. It has only one "
            "replica.",
        ),
        (
            "rollout",
            [life("a", 11), life("b")],
            14,
            "1 request was refused by a for up to 3.0 s after it had become Ready.",
        ),
        (
            "rollout",
            [leaving("a", kills={"main": 20.1}), life("b")],
            20,
            "The container main of a still ran 10 s after its SIGTERM, and was killed at the end "
            "of its grace period.",
        ),
    ],
)
def test_each_cause_has_its_own_summary(kind, lives, start, summary):
    record = round_of(kind, *lives)
    request(record, start, "refused", "a", sightings.REFUSED)
    (finding,) = findings.of_failures(record)
    assert (finding.summary, finding.seen) == (summary, ["url: refused (1 time)"])


@pytest.mark.parametrize(
    ("kind", "cause", "claims", "words"),
    [
        ("rollout", "no-prestop", {"data"}, "Add a `preStop` sleep of at least 5 seconds"),
        ("crash", "one-replica", set(), "Run at least two replicas"),
        ("crash", "lost-data", {"data"}, "Acknowledge a write only"),
        ("rollout", "lost-data", {"other"}, "Acknowledge a write only"),
        ("rollout", "unknown", set(), ""),
    ],
)
def test_the_usual_remedy_is_given_unless_the_round_contradicts_it(kind, cause, claims, words):
    old = leaving("a", 12, gone=13, claims=claims, kills={"main": 13})
    other = life("c", 11, workload="statefulset/db", claims={"other"})
    record = round_of(kind, old, life("b", 11, claims=claims & {"data"}), other)
    remedy = remedy_of(findings.Finding(cause, WEB, ""), record, 1.5)
    assert remedy.startswith(words) if words else not remedy


def test_an_outage_that_was_short_enough_is_still_put_down_to_one_node():
    record = round_of("kill-node", leaving("a"), leaving("b"), node="node-1")
    assert findings.outage(record) == 0
    request(record, 15, "refused")
    assert findings.missing_redundancy(record) == f"all replicas of {WEB} were on node-1"
    assert findings.upstream_outage(round_of("crash"), PROFILES["local"]) is None
