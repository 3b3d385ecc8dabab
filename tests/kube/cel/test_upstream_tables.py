"""Kubernetes' own tables of expressions, functions and costs, retold as data beside this file."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from podling.kube.cel.errors import CelCompileError, CelEvaluationError
from podling.kube.cel.program import compile_rule
from podling.kube.cel.rules import RULES, validation_rules

HERE = Path(__file__).parent

UNSUPPORTED = {
    "string(self.val11) == self.val10": "a timestamp forgets the offset it was written with",
    "optional.ofNonZeroValue(timestamp('0001-01-01T00:00:00.000+00:00')) == optional.none()": (
        "the library's zero time is that of 1970"
    ),
    "self.objs[0] == {'k': 'a', 'v': '1'}": "lists in lists have no static type: it is just false",
    "self.true == 1": "the parser has another text for it",
    "self.objs[0][0].k! == '1'": "the parser has another text for it",
    'type(ip("192.168.0.1")) == net.IP': "Kubernetes' own types have no type value",
    'type(cidr("2001:db8::/32").ip()) == net.IP': "Kubernetes' own types have no type value",
    'type(cidr("192.168.0.0/24")) == net.CIDR': "Kubernetes' own types have no type value",
}
"""What works upstream and not here, and why."""


def table(name: str) -> Any:
    return yaml.load((HERE / f"{name}.yaml").read_text(), yaml.CSafeLoader)


def errors(case: dict[str, Any], expression: str) -> str:
    """What the object of a case is told by a rule."""
    schema = {**case["schema"], RULES: [{"rule": expression}]}
    rules = validation_rules(schema, case.get("resource", False))
    return "\n".join(map(str, rules.check(case["object"], case.get("old"))))


@pytest.mark.parametrize("case", table("expressions"), ids=lambda case: case["name"])
def test_rules_decide_as_upstream(case: dict[str, Any]) -> None:
    wrong = {rule: found for rule in case.get("holds", ()) if (found := errors(case, rule))}
    for rule, text in case.get("fails", {}).items():
        if text not in (found := errors(case, rule)) or not found:
            wrong[rule] = found
    assert wrong.keys() == UNSUPPORTED.keys() & {*case.get("holds", ()), *case.get("fails", {})}, (
        wrong
    )


@pytest.mark.parametrize("name", table("functions"))
def test_functions_compute_as_upstream(name: str) -> None:
    wrong = {}
    for expression, expected in table("functions")[name]:
        found = value_of(expression)
        fails = isinstance(expected, dict) and isinstance(found, dict)
        if found != expected and not fails:
            wrong[expression] = found
    assert wrong.keys() == UNSUPPORTED.keys() & {row[0] for row in table("functions")[name]}, wrong


def value_of(expression: str) -> Any:
    try:
        return compile_rule(expression, {}).evaluate({})
    except (CelCompileError, CelEvaluationError) as error:
        return {"error": str(error)}


@pytest.mark.release
def test_costs_are_estimated_as_upstream() -> None:
    wrong = {}
    for expression, schema, expected in table("costs"):
        cost = compile_rule(expression, {"self": schema, "oldSelf": schema}).cost()
        least = isinstance(expected, str) and int(expected.removeprefix("at least "))
        if cost < least if least else cost != expected:
            wrong[expression] = (cost, expected)
    assert not wrong
