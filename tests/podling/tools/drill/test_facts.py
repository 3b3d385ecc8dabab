"""The facts that come with a finding are few, and are those that bear on it."""

import contextlib
import dataclasses
import os

import pytest

from podling.cluster.layout import Layout
from podling.tools.drill import evidence, facts, findings, pod_logs
from podling.tools.drill.findings import Finding
from podling.tools.drill.record import ERROR
from podling.tools.drill.remedies import Adviser
from tests.podling.tools.drill.records import WEB, leaving, life, pod, request, round_of

DB = "statefulset/db"


def event(name, reason, message):
    return {"involvedObject": {"name": name}, "reason": reason, "message": message}


def test_events_are_not_repeated_and_probes_come_last():
    events = [event(f"web-{n}", "Unhealthy", f"10.0.0.{n} refused") for n in range(5)]
    events.append(event("web-1", "FailedPreStopHook", "no\nsleep"))
    assert facts.warnings(events) == [
        "web-1 FailedPreStopHook: no sleep",
        "web-0 Unhealthy: 10.0.0.0 refused",
    ]
    assert len(facts.warnings(event("a", reason, "") for reason in "ABCDE")) == 3


def test_an_access_log_buries_neither_an_error_nor_the_last_words():
    record = round_of("rollout", life("db", workload=DB), life("a"))
    access = [f"12:00:{n} GET / 200" for n in range(50)]
    own = [*access, "Error: no disk", "one", "two", "", "three", *access]
    logs = {("db", "c"): "FATAL: gone\nfine", ("a", "c"): "\n".join(own)}
    assert facts.log_lines(Finding("", WEB, "", pod="a"), record, logs) == [
        "a/c: Error: no disk",
        "a/c: two",
        "a/c: three",
        "db/c: FATAL: gone",
    ]


def test_the_logs_of_unready_pods_and_those_with_errors_come_first():
    record = round_of("rollout", *map(life, "abcd"))
    record.lives["d"].readiness.append((11, False))
    logs = {(name, "c"): f"{name} x\n{name} y\n{name} z" for name in "abcd"}
    logs["c", "c"] += " failed"
    lines = facts.log_lines(Finding("", WEB, ""), record, logs)
    assert "".join(each[0] for each in lines) == "dddcccaaa"


def test_the_member_whose_absence_matches_the_failures_comes_first():
    old = [leaving(f"db-{n}", 20 * n, workload=DB, gone=20 * n + 1) for n in (1, 2, 3)]
    record = round_of("rollout", *old, life("a"))
    record.lives |= {n: life(f"db-{n}", 20 * n + 5, workload=DB) for n in (1, 2, 3)}
    for time in (19, 21, 41, 47, 49):
        request(record, time, ERROR)
    assert facts.absences(record) == [
        "db-2 on node-1, from 30.0 s to 35.0 s, during 2 of 5 failures",
        "db-1 on node-1, from 10.0 s to 15.0 s, during 1 of 5 failures",
    ]


def test_a_pod_on_a_lost_node_is_absent_before_anybody_notices():
    record = round_of("kill-node", life("a"), life("b", node="node-2"), node="node-1")
    request(record, 11, ERROR)
    assert facts.absences(record) == ["a on node-1, from 0.0 s on, during 1 of 1 failure"]


@pytest.mark.parametrize(
    ("workload", "history", "span"),
    [
        (WEB, {"deleted": 11, "signals": {"main": 11}, "gone": 12}, "1.0 s to 3.0 s"),
        (WEB, {"deleted": 11, "signals": {"main": 11}, "gone": 14}, "1.0 s to 4.0 s"),
        (DB, {"readiness": [(0, True), (11, False), (15, True), (17, False)]}, "1.0 s to 5.0 s"),
    ],
)
def test_a_pod_is_absent_until_it_or_its_replacement_is_ready(workload, history, span):
    hit = dataclasses.replace(life("a", workload=workload), **history)
    others = life("b", 13, workload), life("c", 20, workload), life("d", 11.5, "deployment/other")
    record = round_of("drain", hit, *others, node="node-1")
    record.judged_until = 13
    request(record, 12, ERROR)
    request(record, 13, ERROR)
    assert facts.absences(record) == [f"a on node-1, from {span}, during 1 of 1 failure"]


def test_a_replaced_pod_s_log_comes_before_that_of_its_successor():
    record = round_of("rollout", life("a"), life("b", 12))
    logs = {("a", "c"): "bye", ("b", "c"): "error"}
    assert facts.log_lines(Finding("", WEB, ""), record, logs) == ["a/c: bye", "b/c: error"]


def test_lines_of_json_differ_by_their_words():
    text = '{"t":1,"m":"up"}\n{"t":2,"m":"up"}\n{"t":3,"m":"down"}'
    record = round_of("rollout", life("a"))
    assert len(facts.log_lines(Finding("", "", ""), record, {("a", "c"): text})) == 2


def test_lost_data_shows_which_container_has_the_claim():
    mounts = [{"name": "data", "mountPath": "/data"}, {"name": "tmp", "mountPath": "/tmp"}]
    spec = {
        "containers": [{"name": "server"}],
        "initContainers": [
            {"name": "setup"},
            {"name": "side", "restartPolicy": "Always", "volumeMounts": mounts},
        ],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "d"}}, {"name": "tmp"}],
    }
    hit = leaving("a", spec=spec, written={"server": ["/w", "/x", "/y", "/z"]})
    assert list(facts.storage(round_of("evict", life("b", spec=spec), hit))) == [
        "a/server mounts no claim; outside claims it wrote /w, /x, /y",
        "a/side mounts the claim d at /data",
    ]


@pytest.mark.parametrize(("quiet", "count"), [(0, 0), (5, 0), (35, 1)])
def test_first_requests_may_fail_only_within_the_time_to_recover(quiet, count):
    record = round_of("restart-all", life("a"))
    record.quiet = quiet
    assert not list(findings.of_failures(record))
    request(record, 60, ERROR, may_have_crossed=True)
    found = list(findings.of_failures(record))
    assert len(found) == count
    assert all("before use" in Adviser(each, record, 2).remedy().text for each in found)
    assert ("without traffic" in "".join(evidence.remarks(record))) == bool(quiet)
    assert not findings.are_doubtful(record, found)


@pytest.mark.parametrize("length", [0, pod_logs.BYTES_MAX])
def test_the_round_s_whole_lines_are_read_after_their_pod_is_gone(tmp_path, length):
    layout = Layout.at(tmp_path)
    path = layout.data("node-1") / "log/pods/shop_a_a/main/0.log"
    path.parent.mkdir(parents=True)
    path.write_text("T stdout F earlier\n")
    pods = [pod("a", namespace="shop", nodeName="node-1")]
    with contextlib.closing(pod_logs.PodLogs(layout)) as logs:
        logs.open(pods, os.SEEK_END)
        with path.open("a") as file:
            file.write(f"T stdout F {'x' * length}\nT stderr P by\nT stderr F e\nT stdout F cut")
        path.with_name("1.log").write_bytes(b"T stdout F \xff\n")
        logs.open(pods)
        path.unlink()
        assert logs.read() == {("a", "main"): "bye\n\ufffd\n" if length else "\nbye\n\ufffd\n"}
