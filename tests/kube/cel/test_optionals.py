"""An optional that is passed to a function of ours gives a result or an error, and no crash."""

import json
import subprocess
import sys

import pytest

from podling.kube.cel import optionals
from podling.kube.cel.program import check, runnable

CHILD = """
import json, sys
from podling.kube.cel.admission import BINDING_COST, Budget, Environment, Inputs
from podling.kube.cel.errors import CelEvaluationError
from podling.kube.cel.rules import RULES, validation_rules

environment = Environment()
environment.define("a", "object.?a")
environment.define("both", "[variables.a, object.?b]")
inputs = Inputs({"object": {"a": 1, "m": {"x": {"name": "n"}}}})
for text in json.load(sys.stdin):
    try:
        value = environment.compile(text).evaluate(inputs, Budget(BINDING_COST))
    except CelEvaluationError as error:
        value = str(error).partition(" is not supported")[0]
    print(json.dumps(value), flush=True)

names = {"type": "array", "items": {"type": "string"}, "x-kubernetes-list-type": "set"}
rules = [{"rule": "self.names == dyn(self.?names)"}]
schema = {"type": "object", "properties": {"names": names}, RULES: rules}
assert validation_rules(schema).check({"names": ["a"]}, None)
"""
REFUSED = "no such overload: an optional value"
OVERFLOW = "timestamp overflow"
CASES = {
    "[optional.of(1)].indexOf(optional.of(1))": 0,
    "[object.?a, object.?b, object.?c].indexOf(optional.none())": 1,
    "[object.?a, object.?b, object.?c].lastIndexOf(optional.none())": 2,
    "[{'k': object.?a}].indexOf({'k': optional.of(2)})": -1,
    "variables.both.indexOf(variables.?a.value())": 0,
    "variables.both.includes(object.?b) && !variables.a.includes(object.?b)": True,
    "([1] + dyn([[2].first()])).indexOf(1)": 0,
    "lists.range(6000).all(n, [object.?b, object.?a].indexOf(object.?a) == 1)": True,
    "object.m.transformMap(k, v, v.?name)": REFUSED,
    "object.m.transformMapEntry(k, v, {k: [v.?name]})": REFUSED,
    "'%s'.format([dyn({'k': object.?a})])": REFUSED,
    "int(dyn(object.?a))": REFUSED,
    "int(dyn(optional.of(object.?a).value()))": REFUSED,
    "[object.?a].map(x, {'k': x}).all(x, dyn(x).isInteger())": REFUSED,
    "dyn([{'k': object.?a}]).max()": REFUSED,
    "int(dyn(object.?a)) == 1 || true": True,
    "[timestamp(0)].indexOf(google.protobuf.Timestamp{seconds: 999999999999})": OVERFLOW,
    "[timestamp(0)].indexOf(.google.protobuf.Timestamp{seconds: -99999999999})": OVERFLOW,
    "[timestamp(0), timestamp(9)].indexOf(google.protobuf.Timestamp{seconds: 9})": 1,
    "google.protobuf.Timestamp{seconds: 999999999999} > timestamp(0)": True,
    # These operands are tested, but hold no optional.
    "object.m.transformMap(k, v, [v.?name][0].value())": {"x": "n"},
    "variables.both.unwrapOpt().indexOf(1)": 0,
    "[object.?a].map(x, 'abc')[0].indexOf('c') + [variables.both[0].value()].sum()": 3,
    "int([object.?a, object.?b][2].value())": "index out of bounds: 2",
    "[].indexOf([object.?a][1])": "index out of bounds: 1",
}


@pytest.mark.ci
def test_an_optional_does_not_end_the_process() -> None:
    child = subprocess.run(
        [sys.executable, "-c", CHILD],
        input=json.dumps(list(CASES)), capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert child.returncode == 0, child.stderr
    assert dict(zip(CASES, map(json.loads, child.stdout.splitlines()), strict=True)) == CASES


@pytest.mark.parametrize(
    "text",
    [
        "self.?a.?b.orValue([]).indexOf(1)",
        "self.items.map(x, x.?name.orValue('')).indexOf('a')",
        "[?self.?a].indexOf(self.?b.optMap(x, x + 1).or(self.?c).value())",
        "[{?'k': self.?a}].indexOf({'k': 1})",
    ],
)
def test_an_optional_that_is_unwrapped_needs_no_test(text: str) -> None:
    running = runnable(check(text, {"self": "dyn"}), {})
    before = str(running)
    optionals.guard(running, {"indexOf"})
    assert str(running) == before
