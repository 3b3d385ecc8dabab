"""To which pod and cause a failed request is traced. The fault begins at time 10."""

import pytest

from podling.cluster.state import sightings
from podling.cluster.state.sightings import Sighting
from podling.tools.drill.causes import Tracer
from tests.podling.tools.drill.records import WEB, found, leaving, life, request, round_of

DB = "statefulset/db"


def unready(name, **rest):
    pod = life(name, **rest)
    pod.readiness.append((11, False))
    return pod


def suspects(record):
    return [(each.pod.name, each.failure) for each in Tracer(record).suspects(record.requests[0])]


@pytest.mark.parametrize(
    ("kind", "lives", "blame"),
    [
        ("rollout", [leaving("a", workload=DB)], ("one-replica", DB)),
        ("rollout", [leaving(name, workload=DB) for name in "ab"], ("recreate", DB)),
        ("rollout", [leaving("a"), leaving("b", 12)], ("recreate", WEB)),
        ("rollout", [unready("a")], ("unknown", WEB)),
        ("evict", [unready("a")], ("one-replica", WEB)),
        ("evict", [leaving("a"), unready("b")], ("unknown", WEB)),
        ("command", [unready("a", workload=DB)], ("unknown", WEB)),
        ("evict", [unready("a", workload=DB)], ("unknown", WEB)),
        ("drain", [unready("a", workload=DB, node="hit")], ("one-replica", DB)),
        ("evict", [leaving("a", workload="deployment/api"), leaving("b")], ("one-replica", WEB)),
    ],
)
def test_a_workload_without_pods_is_blamed_only_if_the_fault_has_taken_them(kind, lives, blame):
    record = round_of(kind, *lives, node="hit")
    request(record, 25, "refused")
    assert found(record) == [blame]


def test_no_budget_would_have_helped_against_a_crash():
    record = round_of("crash", leaving("a"), leaving("b"))
    request(record, 45, "refused")
    assert found(record) == [("unknown", WEB)]


@pytest.mark.parametrize(("start", "cause"), [(18, "unknown"), (19.5, "one-replica")])
def test_a_gap_explains_only_what_failed_from_just_before_it_was_seen(start, cause):
    record = round_of("evict", leaving("a", 20))
    request(record, start, "refused")
    assert found(record) == [(cause, WEB)]


@pytest.mark.parametrize(
    ("start", "failure", "cause"),
    [
        (9.9, "error", "no-prestop"),
        (12.5, "broken", "no-prestop"),
        (13, "broken", "cut-off-by-sigterm"),
        (13, "refused", "no-prestop"),
    ],
)
def test_only_a_connection_that_was_in_use_or_kept_is_cut_off(start, failure, cause):
    record = round_of("rollout", leaving("a"), life("b"))
    request(record, start, failure, "a", seconds=0.5)
    assert found(record) == [(cause, WEB)]


def test_the_last_pods_still_need_a_hook_until_they_are_withdrawn():
    record = round_of("evict", leaving("a"), leaving("b"))
    request(record, 11, "refused", "a")
    assert found(record) == [("no-prestop", WEB)]


@pytest.mark.parametrize(
    ("time", "kind", "is_suspected"),
    [
        (10.998, sightings.ERROR, True),
        (11.012, sightings.ERROR, True),
        (10.9, sightings.ERROR, False),
        (11.1, sightings.ERROR, False),
        (11, sightings.CONNECTED, False),
    ],
)
def test_another_pods_call_is_suspected_if_it_failed_meanwhile(time, kind, is_suspected):
    record = round_of("rollout", life("a"))
    request(record, 11, "timeout")
    record.traffic.append(Sighting(time, kind, "ip-a", "ip-b:7"))
    assert suspects(record) == ([("a", "error")] if is_suspected else [])


@pytest.mark.parametrize(
    ("time", "address", "expected"),
    [
        (10, "ip-b", [("a", "timeout")]),
        (11.012, "ip-b", [("b", "refused")]),
        (12, "ip-b", [("a", "timeout")]),
        (11, "ip-unknown", []),
    ],
)
def test_a_connection_is_judged_by_what_it_met_during_the_request(time, address, expected):
    record = round_of("rollout", life("a"), life("b"))
    request(record, 11, "timeout")
    record.traffic.append(Sighting(5, sightings.CONNECTED, "ip-a", "client:1"))
    record.traffic.append(Sighting(time, sightings.REFUSED, address, "client:1"))
    assert suspects(record) == expected


def test_a_pod_without_an_address_is_no_suspect():
    record = round_of("rollout", life("a"))
    record.lives["a"].address = ""
    request(record, 11, "timeout")
    assert suspects(record) == []


@pytest.mark.parametrize(("served_by", "cause"), [("new", "ready-too-soon"), ("a", "unknown")])
def test_a_new_pod_was_ready_too_soon_only_if_it_has_served_later(served_by, cause):
    record = round_of("rollout", life("a"), life("new", 15.5))
    request(record, 15, "error", "new")
    request(record, 16, "")
    request(record, 20, "", served_by)
    assert found(record) == [(cause, WEB)]


def test_a_workload_that_the_proxies_reach_is_not_blamed_by_the_time():
    record = round_of("rollout", leaving("a"), life("b"))
    request(record, 11, "error", "b")
    assert found(record) == [("unknown", WEB)]


def test_a_single_pod_behind_an_ingress_controller_needs_a_second_one_and_no_hook():
    record = round_of("evict", leaving("a"))
    request(record, 11, "error")
    assert found(record) == [("one-replica", WEB)]
    record.serving = set()
    assert found(record) == [("unknown", WEB)]


@pytest.mark.parametrize(
    ("start", "failure", "causes"),
    [(12, "broken", []), (12, "error", ["unknown"]), (25, "broken", ["unknown"])],
)
def test_a_connection_that_a_proxy_resets_for_a_pod_that_is_gone_needs_a_hook_too(
    start, failure, causes
):
    """A NetworkPolicy denies the address of a pod that is gone, so no endpoint is dialed."""
    record = round_of("rollout", leaving("a"), life("b"))
    request(record, 11, "refused", "a")
    request(record, start, failure)
    assert sorted(cause for cause, _ in found(record)) == ["no-prestop", *causes]
