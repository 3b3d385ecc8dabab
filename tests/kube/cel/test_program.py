"""Expressions with variables of every sort, as rules, policies and match conditions have them."""

import subprocess
import sys
from typing import Any

import pytest

from podling.kube.cel import library
from podling.kube.cel.declarations import declare
from podling.kube.cel.errors import CelCompileError, CelEvaluationError, CelUnavailable
from podling.kube.cel.functions.authorizers import (
    AUTHORIZER,
    RESOURCE_CHECK,
    AccessCheck,
    Decision,
)
from podling.kube.cel.program import Optional, compile_rule

NUMBER = {"type": "integer"}
TEXT = {"type": "string"}
POLICY = {
    "object": {"type": "object", "properties": {"replicas": NUMBER}},
    "oldObject": Optional(declare({"type": "object", "properties": {"replicas": NUMBER}})),
    "params": "dyn",
    "request": {"type": "object", "properties": {"operation": TEXT, "namespace": TEXT}},
    "variables": "map<string,dyn>",
    "authorizer": AUTHORIZER.name,
    "authorizer.requestResource": RESOURCE_CHECK.name,
}


def asked(expression: str) -> list[AccessCheck]:
    """The questions that an expression has for an authorizer."""
    checks: list[AccessCheck] = []

    def authorize(check: AccessCheck) -> Decision:
        checks.append(check)
        return Decision(check.verb == "get", "because")

    values = {"authorizer.requestResource": AccessCheck(resource="pods", namespace="a")}
    compile_rule(expression, POLICY).evaluate(values, authorize)
    return checks


@pytest.mark.parametrize(
    ("expression", "value"),
    [
        ("object.replicas <= params.limits.replicas", True),
        ("oldObject.?replicas.orValue(0) < object.replicas", True),
        ("request.operation in ['CREATE', 'UPDATE'] && request.__namespace__ == 'a'", True),
        ("variables.size + 1", 3),
        ("params.?limits.?replicas", 3),
        ("params.?limits.?pods", None),
        ("object.map(it, it)", "ERROR"),
    ],
)
def test_variables_are_typed_by_schema_or_by_name(expression: str, value: Any) -> None:
    data = {
        "object": {"replicas": 2},
        "params": {"limits": {"replicas": 3}},
        "request": {"operation": "CREATE", "namespace": "a"},
        "variables": {"size": 2},
    }
    try:
        assert compile_rule(expression, POLICY).evaluate(data) == value
    except CelCompileError:
        assert value == "ERROR"


def test_an_authorizer_is_asked_what_the_expression_says() -> None:
    apps = "authorizer.group('apps').resource('deployments').subresource('scale').name('x')"
    assert asked(f"{apps}.labelSelector('a=b').check('get').allowed()") == [
        AccessCheck(
            verb="get",
            group="apps",
            resource="deployments",
            subresource="scale",
            name="x",
            label_selector="a=b",
        )
    ]
    assert asked(
        "authorizer.serviceAccount('ns', 'me').path('/healthz').check('get').reason()"
    ) == [AccessCheck(verb="get", path="/healthz", service_account="ns/me")]
    assert asked("authorizer.requestResource.check('delete').errored()") == [
        AccessCheck(verb="delete", resource="pods", namespace="a")
    ]
    with pytest.raises(CelEvaluationError, match="resource must not be empty"):
        asked("authorizer.group('').resource(' ').check('get').allowed()")


@pytest.mark.parametrize(
    ("expression", "error"),
    [
        (
            "a == b",
            "ERROR: <input>:1:6: undeclared reference to 'b' (in container '')\n"
            " | a == b\n | .....^",
        ),
        (
            "a.c",
            "ERROR: <input>:1:2: type 'list(int)' does not support field selection\n | a.c\n | .^",
        ),
        ("a.map(x, x + 'b')", "matching overload for '_+_' applied to '(int, string)'"),
        ("['b'].sum()", "matching overload for 'sum' applied to 'list(string).()'"),
        ("[1, 'a']", "<input>:1:5: expected type 'int' but found 'string'\n | [1, 'a']\n | ....^"),
        ("1 == 1\n&& duration('1x') > b", "<input>:2:21: undeclared reference to 'b'"),
        ("1 == 1\n&& duration('x') == duration('1s')", "<input>:2:13: invalid duration argument"),
        ("'a'.find('(')", "program instantiation failed: error parsing regexp: missing ): `(`"),
        ("1 + " * 40 + "1", "recursion limit"),
    ],
)
def test_an_error_shows_where_it_is(expression: str, error: str) -> None:
    with pytest.raises(CelCompileError) as raised:
        compile_rule(expression, {"a": {"type": "array", "items": NUMBER}})
    assert error in str(raised.value)


@pytest.mark.release
def test_a_long_loop_runs_in_parts_and_an_endless_one_ends() -> None:
    listed = {"type": "array", "items": TEXT}
    unique = compile_rule(
        "self.all(x, self.exists_one(y, x == y)) && self.size() > 1", {"self": listed}
    )
    names = [str(number) for number in range(300)]
    assert unique.evaluate({"self": names}) is True
    assert unique.evaluate({"self": [*names, "7"]}) is False
    counted = compile_rule("self.map(x, self.filter(y, x != y).size()).sum()", {"self": listed})
    assert counted.evaluate({"self": names}) == 300 * 299
    endless = compile_rule("self.all(x, self.all(y, self.all(z, x + y != '-')))", {"self": listed})
    with pytest.raises(CelEvaluationError, match="cost limit exceeded"):
        endless.evaluate({"self": names})


@pytest.mark.parametrize("text", ["a\0b", "\ud800"])
def test_a_text_that_the_library_would_cut_is_refused(text: str) -> None:
    program = compile_rule("self == 'a'", {"self": TEXT})
    with pytest.raises(CelEvaluationError, match="cannot be evaluated"):
        program.evaluate({"self": text})


@pytest.mark.ci
def test_nothing_is_imported_before_the_first_expression() -> None:
    script = (
        "import sys\n"
        "from podling.kube.cel.rules import validation_rules\n"
        "schema = {'type': 'object', 'x-kubernetes-validations': [{'rule': 'true'}]}\n"
        "rules = validation_rules(schema)\n"
        "assert 'cel_expr_python' not in sys.modules\n"
        "assert rules.check({}) == []\n"
        "assert 'cel_expr_python' in sys.modules\n"
    )
    subprocess.run([sys.executable, "-c", script], check=True)


def test_a_machine_without_the_library_refuses_clearly(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "cel_expr_python.cel", None)
    library.load.cache_clear()
    try:
        with pytest.raises(CelUnavailable, match="need the package cel-expr-python"):
            compile_rule("true", {})
    finally:
        library.load.cache_clear()
