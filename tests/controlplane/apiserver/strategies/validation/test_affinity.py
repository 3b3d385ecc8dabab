"""Where a pod wants to run: what is refused, in upstream's words."""

import copy
from typing import Any

import pytest

from podling.controlplane.apiserver.strategies import STRATEGIES
from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.strategies.objects import deployment, pod

strategy = STRATEGIES[kinds.POD]
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
WITHOUT_VALUES = "Required value: must be specified when `operator` is 'In' or 'NotIn'"
WITH_VALUES = "Forbidden: may not be specified when `operator` is 'Exists' or 'DoesNotExist'"
ONE_VALUE = "Required value: must be specified single value when `operator` is 'Lt' or 'Gt'"


def texts(obj: Object) -> list[str]:
    strategy.default(obj)
    return [str(error) for error in strategy.validate(obj)]


def expression(operator: str, *values: str, key: str = "a") -> Object:
    return {"key": key, "operator": operator, "values": list(values)}


def on_nodes(**term: Any) -> Object:
    return {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [term]}}}


@pytest.mark.parametrize(
    ("wanted", "wrong"),
    [
        (expression("In", "x"), ""),
        (expression("Gt", "x"), ""),
        (expression("In"), f".values: {WITHOUT_VALUES}"),
        (expression("Exists", "x"), f".values: {WITH_VALUES}"),
        (expression("Lt", "1", "2"), f".values: {ONE_VALUE}"),
        (expression("Gt"), f".values: {ONE_VALUE}"),
        (
            expression("Near", "x"),
            '.operator: Invalid value: "Near": not a valid selector operator',
        ),
    ],
)
def test_expressions_about_nodes(wanted: Object, wrong: str) -> None:
    path = f"spec.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms[0].matchExpressions[0]"
    found = texts(pod(affinity=on_nodes(matchExpressions=[wanted])))
    assert found == ([path + wrong] if wrong else [])


@pytest.mark.parametrize(
    ("wanted", "wrong"),
    [
        (expression("In", "n1", key="metadata.name"), ""),
        (
            expression("In", "n1", "n2", key="metadata.name"),
            ".values: Required value: must be only one value when `operator` is 'In' or 'NotIn' "
            "for node field selector",
        ),
        (
            expression("Exists", key="metadata.name"),
            '.operator: Invalid value: "Exists": not a valid selector operator',
        ),
        (
            expression("In", "n1", key="spec.podCIDR"),
            '.key: Invalid value: "spec.podCIDR": not a valid field selector key',
        ),
    ],
)
def test_fields_of_nodes(wanted: Object, wrong: str) -> None:
    path = f"spec.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms[0].matchFields[0]"
    found = texts(pod(affinity=on_nodes(matchFields=[wanted])))
    assert found == ([path + wrong] if wrong else [])


def test_a_node_affinity_without_terms() -> None:
    assert texts(pod(affinity={"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": []}}})) == [
        f"spec.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms: Required value: "
        "must have at least one node selector term"
    ]


@pytest.mark.parametrize(("weight", "right"), [(0, False), (1, True), (100, True), (101, False)])
def test_weights(weight: int, right: bool) -> None:
    term = {"topologyKey": "zone", "labelSelector": {"matchLabels": {"a": "b"}}}
    affinity = {
        "nodeAffinity": {PREFERRED: [{"weight": weight, "preference": {}}]},
        "podAffinity": {PREFERRED: [{"weight": weight, "podAffinityTerm": term}]},
        "podAntiAffinity": {PREFERRED: [{"weight": weight, "podAffinityTerm": term}]},
    }
    text = f"[0].weight: Invalid value: {weight}: must be in the range 1-100"
    assert texts(pod(affinity=affinity)) == [
        f"spec.affinity.{field}.{PREFERRED}{text}" for field in affinity if not right
    ]


def selecting(*expressions: Object) -> Object:
    return {"matchExpressions": list(expressions)}


@pytest.mark.parametrize("field", ["podAffinity", "podAntiAffinity"])
@pytest.mark.parametrize(
    ("term", "wrong"),
    [
        ({"labelSelector": selecting(expression("In", "x"))}, []),
        (
            {"labelSelector": selecting(expression("In"))},
            [f".labelSelector.matchExpressions[0].values: {WITHOUT_VALUES}"],
        ),
        (
            {"namespaceSelector": selecting(expression("DoesNotExist", "x"))},
            [f".namespaceSelector.matchExpressions[0].values: {WITH_VALUES}"],
        ),
        (
            {"labelSelector": selecting(expression("Gt", "1"))},
            [
                ".labelSelector.matchExpressions[0].operator: "
                'Invalid value: "Gt": not a valid selector operator'
            ],
        ),
        (
            {"matchLabelKeys": ["a"]},
            [".matchLabelKeys: Forbidden: must not be specified when labelSelector is not set"],
        ),
        (
            {"labelSelector": {}, "matchLabelKeys": ["a"], "mismatchLabelKeys": ["a"]},
            [
                '.matchLabelKeys[0]: Invalid value: "a": '
                "exists in both matchLabelKeys and mismatchLabelKeys"
            ],
        ),
    ],
)
def test_terms_about_other_pods(field: str, term: Object, wrong: list[str]) -> None:
    found = texts(pod(affinity={field: {REQUIRED: [{"topologyKey": "zone", **term}]}}))
    assert found == [f"spec.affinity.{field}.{REQUIRED}[0]{text}" for text in wrong]


def test_how_near_is_near_has_to_be_said() -> None:
    found = texts(pod(affinity={"podAffinity": {REQUIRED: [{"labelSelector": {}}]}}))
    path = f"spec.affinity.podAffinity.{REQUIRED}[0].topologyKey"
    assert found[0] == f"{path}: Required value: can not be empty"


@pytest.mark.parametrize(
    ("changes", "wrong"),
    [
        ({}, []),
        ({"maxSkew": 0}, [".maxSkew: Invalid value: 0: must be greater than zero"]),
        (
            {"whenUnsatisfiable": ""},
            ['.whenUnsatisfiable: Unsupported value: "": supported values: "DoNotSchedule", '
             '"ScheduleAnyway"'],
        ),
        (
            {"whenUnsatisfiable": "ScheduleAnyway", "minDomains": 2},
            [".minDomains: Invalid value: 2: can only use minDomains if "
             "whenUnsatisfiable=DoNotSchedule, not ScheduleAnyway"],
        ),
        (
            {"nodeTaintsPolicy": "Maybe"},
            ['.nodeTaintsPolicy: Unsupported value: "Maybe": supported values: "Honor", "Ignore"'],
        ),
        (
            {"labelSelector": selecting(expression("NotIn"))},
            [f".labelSelector.matchExpressions[0].values: {WITHOUT_VALUES}"],
        ),
        (
            {"labelSelector": {"matchExpressions": [{"key": "a", "operator": "Exists"}] * 2},
             "matchLabelKeys": ["a"]},
            ['[0]: Invalid value: "a": exists in both matchLabelKeys and labelSelector'],
        ),
    ],
)  # fmt: skip
def test_spread_constraints(changes: Object, wrong: list[str]) -> None:
    constraint = {"topologyKey": "zone", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    found = texts(pod(topologySpreadConstraints=[constraint | changes]))
    assert found == [f"spec.topologySpreadConstraints[0]{text}" for text in wrong]


def test_one_spread_constraint_of_a_kind() -> None:
    constraint = {"topologyKey": "zone", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    assert texts(pod(topologySpreadConstraints=[constraint, constraint])) == [
        "spec.topologySpreadConstraints[0].{topologyKey, whenUnsatisfiable}: "
        'Duplicate value: "{zone, DoNotSchedule}"'
    ]


def test_templates_are_held_to_it_too() -> None:
    made = deployment()
    affinity = on_nodes(matchExpressions=[expression("In")])
    made["spec"]["template"]["spec"]["affinity"] = affinity
    deployments = STRATEGIES[kinds.DEPLOYMENT]
    deployments.default(made)
    [error] = deployments.validate(made)
    assert error.field.startswith("spec.template.spec.affinity.nodeAffinity.")


def test_what_an_earlier_version_accepted_can_still_be_changed() -> None:
    old = pod(affinity=on_nodes(matchExpressions=[expression("In")]))
    strategy.default(old)
    new = copy.deepcopy(old)
    new["metadata"]["labels"] = {"a": "b"}
    assert strategy.validate_update(new, old) == []
    new["metadata"]["labels"] = {"a": "not a value"}
    [error] = strategy.validate_update(new, old)
    assert error.field == "metadata.labels"
