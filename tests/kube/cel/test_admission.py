"""The expressions of admission policies: variables, null inputs, initializers and budgets."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from podling.kube.cel import initializers, new_expressions, program
from podling.kube.cel.admission import (
    ANYTHING,
    BINDING_COST,
    Budget,
    Environment,
    Inputs,
    NeedsPatience,
    OutOfBudget,
)
from podling.kube.cel.errors import CelCompileError
from podling.kube.cel.functions.authorizers import AccessCheck, Decision

VARIABLES = {
    "count": "object.count",
    "next": "variables.count + 1",
    "missing": "object.missing",
    "maybe": "object.?missing",
    "size": "quantity('1Ki')",
    "many": "lists.range(150)",
}
LONG = "variables.many.all(a, variables.many.all(b, a + b >= 0))"


def value(text: str, budget: Budget | None = None) -> object:
    environment = Environment(params=ANYTHING, mutates=True)
    for name, expression in VARIABLES.items():
        if name in text or name == "count":
            assert environment.define(name, expression) is None
    inputs = Inputs({"object": {"count": 2}})
    return environment.compile(text).evaluate(inputs, budget or Budget(BINDING_COST))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("[1, 2].map(n, n * variables.next)", [3, 6]),
        ("variables.count == 2 ? 1 : variables.missing", 1),
        ("variables.maybe.orValue(7) + variables.?count.orValue(0)", 9),
        ("has(variables.size) && variables.size.asInteger() == 1024", True),
        ("params == null && !has(oldObject.spec) && oldObject.?a.b.orValue(true)", True),
        ("[{'count': 5}].map(object, object.count)", [5]),
        ("Object{a: Object.a{b__dash__c: 1, ?d: object.?missing}}", {"a": {"b-c": 1}}),
        (
            "Object{a: 'Object{}', // b: {\n c: {'d': true ? 1 : 2}}",
            {"a": "Object{}", "c": {"d": 1}},
        ),
        (LONG, True),
    ],
)
def test_an_expression_evaluates_as_upstream(text: str, expected: object) -> None:
    assert value(text) == expected


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("variables.none", "undefined field 'none'"),
        ("request.none", "undefined field 'none'"),
        ("params.a", "undeclared reference to 'params"),
        ("Object{}", "undeclared reference to 'Object'"),
        ("jsonpatch.escapeKey('')", "undeclared reference"),
    ],
)
def test_an_expression_can_only_use_what_its_policy_has(text: str, error: str) -> None:
    with pytest.raises(CelCompileError, match=error):
        Environment().compile(text)


@pytest.mark.parametrize(
    "text",
    ['`"' + "\\" * 100_001, '`"' + '\\"' * 200_000, "`r" + "\\'" * 200_001, "Object . " * 100_000],
    ids=["backslashes", "quotes", "single quotes", "types"],
)
def test_an_unfinished_string_or_type_is_read_only_once(text: str) -> None:
    assert initializers.as_maps(text) == text
    new_expressions.check("// `\n" + text.lstrip("`"), program.check("true", {}))


def test_long_loops_spend_the_budget() -> None:
    with pytest.raises(NeedsPatience):
        value(LONG, Budget(BINDING_COST, is_patient=False))
    with pytest.raises(OutOfBudget):
        value(LONG, Budget(10_000))


@pytest.mark.ci
def test_the_modules_that_other_packages_import_load_no_protobuf() -> None:
    script = (
        "import sys\n"
        "from podling.kube.cel import admission, definitions, device_selectors, rules\n"
        "assert 'google.protobuf' not in sys.modules\n"
        "assert admission.Environment().compile('1 < 2').result == 'bool'\n"
    )
    subprocess.run([sys.executable, "-c", script], check=True)


def test_inputs_serve_every_thread_in_turn() -> None:
    expression = Environment().compile(
        "quantity(object.size).asInteger() == 1024 && object.size.find('[A-Z]') == 'K'"
        " && authorizer.path('/').check('get').allowed()"
    )
    inputs = Inputs({"object": {"size": "1Ki"}}, (lambda _: Decision(True, ""), AccessCheck()))
    for _ in range(2):  # A new thread often gets the ID of the one that has just ended.
        with ThreadPoolExecutor(1) as thread:
            assert thread.submit(expression.evaluate, inputs, Budget(BINDING_COST)).result() is True
        assert expression.evaluate(inputs, Budget(BINDING_COST)) is True
