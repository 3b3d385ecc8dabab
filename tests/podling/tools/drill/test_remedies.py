"""Each container is judged, and its remedy asks for nothing that it has."""

import json

import pytest

from podling.tools.drill import findings
from podling.tools.drill.findings import Finding
from podling.tools.drill.record import Inspection
from podling.tools.drill.remedies import Adviser
from podling.tools.drill.workloads import Workload
from tests.podling.tools.drill.records import WEB, found, leaving, life, request, round_of


def advice(cause, pod=None, metadata=None, budgets=(), **container):
    pod = pod or leaving("a")
    pod.spec = {"containers": [{"name": "main", **container}]}
    record = round_of("rollout", pod, life("b"))
    selector = {"matchLabels": {"app": "web"}}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": pod.spec}
    spec = {"selector": selector, "template": template}
    record.controllers[WEB] = {"metadata": metadata or {}, "spec": spec}
    record.budgets = [{"metadata": {"name": n}, "spec": {"selector": selector}} for n in budgets]
    return Adviser(Finding(cause, WEB, "", pod="a", container="main"), record, 2).remedy()


def patched(remedy):
    return [json.loads(e[-1])["spec"]["template"]["spec"]["containers"][0] for e in remedy.patches]


@pytest.mark.parametrize(
    ("signals", "start", "failure", "blamed"),
    [
        ({"main": 15, "side": 10.1}, 11, "error", ("sidecar-stops-first", "side")),
        ({"main": 15, "side": 10.1}, 11, "refused", ("sidecar-stops-first", "side")),
        ({"main": 15, "side": 10.1}, 15, "broken", ("cut-off-by-sigterm", "main")),
        ({"main": 15, "side": 15}, 15, "broken", ("sidecar-stops-first", "side")),
        ({"main": 10.1, "side": 15}, 11, "refused", ("no-prestop", "main")),
        ({"main": 10.1, "side": 15}, 11, "error", ("sidecar-stops-first", "main")),
        ({"main": 15, "side": 15}, 16, "refused", ("stale-address", "main")),
    ],
)
def test_the_container_that_had_stopped_is_blamed(signals, start, failure, blamed):
    exits = {"main": signals["main"] + 0.5, "side": signals["side"]}
    pod = life("a", deleted=10.1, signals=signals, exits=exits, interior=Inspection({80, 81}))
    record = round_of("rollout", pod, life("b"))
    request(record, start, failure, "a")
    assert [(each.cause, each.container) for each in findings.of_failures(record)] == [blamed]


@pytest.mark.parametrize(
    ("ports", "served", "cause"),
    [
        (set(), 20, "keeps-connections"),
        ({80}, 20, "sigterm-ignored"),
        (set(), 9, "sigterm-ignored"),
    ],
)
def test_kept_connections_show_in_requests_after_the_port_has_closed(ports, served, cause):
    pod = leaving("a", kills={"main": 40}, interior=Inspection({80}), later=Inspection(ports))
    record = round_of("rollout", pod, life("b"))
    request(record, served, "", "a")
    assert [each.cause for each in findings.of_kills(record)] == [cause]


def test_what_the_drill_deletes_for_a_diagnosis_is_no_finding():
    front = leaving("front", 20.2, workload="deployment/front", kills={"main": 50})
    record = round_of("rollout", life("a"), front)
    record.judged_until = 20
    request(record, 19.9, "error")
    assert found(record) == [("unknown", WEB)]
    assert not list(findings.of_kills(record))


@pytest.mark.parametrize(("manager", "count"), [({}, 1), ({"subresource": "scale"}, 0)])
def test_only_an_autoscaler_may_lower_its_replicas(manager, count):
    record = round_of("command")
    record.autoscalers[WEB] = "web"
    for replicas in (4, 1, 4):
        obj = {"metadata": {"managedFields": [manager]}, "spec": {"replicas": replicas}}
        record.see_workloads([Workload(WEB, replicas, obj)])
    assert len(list(findings.of_resets(record))) == count


@pytest.mark.parametrize(
    ("command", "is_patched"), [(["/bin/sleep", "1"], True), (["nginx", "-s", "quit"], False)]
)
def test_a_short_hook_is_lengthened_and_replaced_only_if_it_just_sleeps(command, is_patched):
    remedy = advice("no-prestop", lifecycle={"preStop": {"exec": {"command": command}}})
    assert "hook of the container main ended after 0 s" in remedy.text
    hooks = [each["lifecycle"]["preStop"] for each in patched(remedy)]
    assert hooks == [{"sleep": {"seconds": 5}, "exec": None}] * is_patched


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("node app.js", ["exec node app.js"]),
        ("migrate && PORT=1 node app.js 2>&1\n", ["migrate && PORT=1 exec node app.js 2>&1"]),
        ("node app.js; echo bye", []),
        ("node app.js | tee log", []),
    ],
)
def test_a_shell_is_patched_only_if_the_server_is_its_last_command(script, expected):
    inside = Inspection(shells={"main": (["sh", "-c", script], ["node", "app.js"])})
    remedy = advice("signal-swallowed", leaving("a", interior=inside), command=["npm", "start"])
    assert [each["command"][-1] for each in patched(remedy)] == expected


def test_a_budget_or_probe_that_exists_is_changed_and_not_asked_for():
    assert advice("no-budget").patches[0][:2] == ["create", "pdb"]
    assert advice("no-budget", budgets=["loose"]).patches[0][:2] == ["patch", "pdb/loose"]
    assert advice("one-replica", budgets=["own"]).text == "Run at least two replicas."
    assert "passes too soon" in advice("ready-too-soon", readinessProbe={"tcpSocket": {}}).text


def test_an_operator_s_workload_gets_no_patch():
    assert not advice("no-prestop", metadata={"ownerReferences": [{"controller": True}]}).patches


@pytest.mark.parametrize(("unclean", "causes"), [({"main"}, ["signal-swallowed"]), (set(), [])])
def test_a_shell_is_blamed_without_a_failed_request_unless_it_has_ended_well(unclean, causes):
    pod = leaving("a", unclean=unclean, interior=Inspection(shells={"main": (["sh"], ["node"])}))
    assert [each.cause for each in findings.of_kills(round_of("rollout", pod))] == causes


@pytest.mark.parametrize(
    ("kind", "stopped", "causes"),
    [
        ("evict", "", ["crashes-with-dependency"]),
        ("evict", "main", ["killed-by-probe"]),
        ("crash", "", []),
    ],
)
def test_a_restart_of_a_pod_that_was_not_hit_is_a_cause(kind, stopped, causes):
    record = round_of(kind, life("a", restarted=12, probed_out=stopped))
    assert not list(findings.of_restarts(record))
    request(record, 50, "refused", "a")
    assert [each.cause for each in findings.of_restarts(record)] == causes


@pytest.mark.parametrize(("unready", "cause"), [(12, "one-replica"), (19, "unknown")])
def test_a_caller_that_is_unready_without_its_server_extends_that_outage(unready, cause):
    front = life("front", workload="deployment/front")
    front.readiness += [(unready, False), (25, True)]
    record = round_of("evict", leaving("a"), life("b", 14), front)
    request(record, 24, "refused")
    assert found(record) == [(cause, WEB)]


@pytest.mark.parametrize(
    ("cause", "change", "expected"),
    [
        ("unknown", "Service web: selector", "selector-changed"),
        ("stuck", "Secret db: password", "secret-changed"),
        ("unknown", "ConfigMap web: color", "unknown"),
        ("no-prestop", "Secret db: password", "no-prestop"),
    ],
)
def test_a_command_s_change_explains_only_what_the_pods_do_not(cause, change, expected):
    record = round_of("command")
    record.changes = [change]
    assert findings.with_changes(Finding(cause, WEB, ""), record).cause == expected


@pytest.mark.parametrize(
    ("kind", "created", "fields", "summary", "words"),
    [
        ("rollout", 11, {"claims": {"data"}}, "", "the old one has their volume"),
        ("rollout", 11, {}, "Unschedulable", "no room"),
        ("crash", 0, {"restarts": 3}, "", "what the crash has left"),
    ],
)
def test_a_stuck_pod_gets_the_remedy_for_what_sets_it_apart(kind, created, fields, summary, words):
    waiting = life("b", created, **fields)
    waiting.readiness.clear()
    record = round_of(kind, life("a", claims={"data"}), waiting)
    assert words in Adviser(Finding("stuck", WEB, summary), record, 2).remedy().text


@pytest.mark.parametrize(
    ("at", "cause"), [("a", "errors-after-sigterm"), ("b", "called-before-ready")]
)
def test_an_error_response_is_judged_by_the_phase_of_its_pod(at, cause):
    record = round_of("rollout", leaving("a", pre_stop=5), life("b", 20), life("c"))
    request(record, 16, "error", at)
    assert found(record) == [(cause, WEB)]
