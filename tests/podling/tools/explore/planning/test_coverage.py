"""An exploration leaves out no fault and no field, and says which ones it has not judged."""

import pytest

from podling.tools.explore.errors import ExploreError
from podling.tools.explore.planning import schedules, spec_changes
from podling.tools.explore.planning.schedules import Fault, Schedule, Write
from podling.tools.explore.reporting.results import Report
from podling.tools.explore.scenario import Scenario

NUMBER = {"type": "integer"}
PAIR = {"type": "object", "properties": {"a": NUMBER, "b": NUMBER}}
MAP = {"type": "object", "additionalProperties": NUMBER}
EITHER = {"x-kubernetes-int-or-string": True}


def array(items):
    return {"type": "array", "items": items}


def test_each_step_after_the_start_gets_the_faults_of_a_whole_step():
    whole = {f"{n}:{fault}:step" for n in "12" for fault in ("outage", "broken-watch", "restart")}
    assert {each.id for each in schedules.plan([[], [], []])} == whole | {"1:outage:two-steps"}


@pytest.mark.parametrize(("verb", "more"), [("update", {"conflict"}), ("patch", set())])
def test_each_write_gets_the_faults_that_it_can_meet(verb, more):
    planned = schedules.plan([[Write(verb, "sites", "", "a", 1)]])
    usual = {"error", "lost-response", "crash", "broken-watch"}
    assert {each.fault for each in planned if each.write} == usual | more


def test_a_pattern_that_matches_nothing_is_refused():
    with pytest.raises(ExploreError, match="no schedule matches '2:"):
        schedules.select(schedules.plan([[], []]), ["1:*", "2:*"])


@pytest.mark.parametrize("is_out_of_time", [False, True])
def test_each_schedule_is_reported_with_its_own_result(is_out_of_time):
    a, b, c, d, e = (Schedule(1, Fault.TRIAL, trial=name) for name in "abcde")
    report = Report(Scenario(["true"], ["true"]), [a, b, c, d, e], [a], {b: "why", c: "why"})
    report.inconclusive = {c}
    report.cut_short = {a, d}
    report.is_out_of_time = is_out_of_time
    assert [(each.name, each.result, bool(each.reason)) for each in report.cases()] == [
        ("1:trial:a", "passed", False),
        ("1:trial:b", "skipped", True),
        ("1:trial:c", "inconclusive", True),
        ("1:trial:d", "inconclusive", True),
        ("1:trial:e", "untried", is_out_of_time),
    ]


@pytest.mark.parametrize(
    ("name", "schema", "value", "others"),
    [
        ("a", array(PAIR), None, [[{"a": 2}]]),
        ("a", array(PAIR | {"required": ["b"]}), None, [[{"b": 2}]]),
        ("a", array(array(NUMBER)), None, [[[2]]]),
        ("a", array({"enum": ["x", "y"]}), ["x"], [["y"], ["x", "y"]]),
        ("a", MAP, {"x": 5}, [{"x": 5, "changed": 2}, {"x": 6}]),
        ("a", {}, 0.5, [1.5]),
        ("a", {"maximum": 1}, 1, [0]),
        ("a", EITHER, "10%", ["11%"]),
        ("imagePullPolicy", {}, "Always", ["IfNotPresent"]),
        ("reclaimPolicy", {}, "Retain", ["Delete"]),
        ("podManagementPolicy", {}, "OrderedReady", ["Parallel"]),
        ("volumeMode", {}, "Filesystem", ["Block"]),
        ("priorityClassName", {}, None, ["system-cluster-critical"]),
        ("securityContext", PAIR, {}, [{"a": 2}, {"b": 2}]),
    ],
)
def test_a_field_gets_other_values_that_its_schema_allows(name, schema, value, others):
    changes = spec_changes.of({"properties": {name: schema}}, {name: value})
    made = [each.apply_to({"spec": {name: value}})["spec"][name] for each in changes]
    assert sorted(made, key=str) == sorted(others, key=str)


@pytest.mark.ci
def test_the_api_accepts_the_values_for_the_fields_of_a_pod(podling_api):
    types = {
        "object": "affinity nodeSelector resources securityContext",
        "array": "containers env envFrom imagePullSecrets tolerations volumes "
        "topologySpreadConstraints",
        "string": "dnsPolicy serviceAccountName",
    }
    properties = {name: {"type": kind} for kind, names in types.items() for name in names.split()}
    spec = {each.path[-1]: each.value for each in spec_changes.of({"properties": properties}, {})}
    assert spec.keys() == properties.keys()
    own = {name: spec.pop(name) for name in ("env", "envFrom", "resources")}
    spec["containers"] = [spec["containers"][0] | own]
    path = "/api/v1/namespaces/default/podtemplates?fieldValidation=Strict"
    podling_api.api.request("POST", path, {"metadata": {"name": "a"}, "template": {"spec": spec}})
