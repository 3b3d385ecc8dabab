"""Where the CEL library differs from Kubernetes. The expected values are kube-apiserver's."""

import re

import pytest

from podling.kube.cel.admission import Budget, Environment, Inputs
from podling.kube.cel.device_selectors import compile_new_selector
from podling.kube.cel.errors import CelCompileError, CelEvaluationError


def value(expression: str, text: object = "") -> object:
    """Evaluate a stored expression, in which `object.x` is `text`."""
    return Environment().compile(expression).evaluate(Inputs({"object": {"x": text}}), Budget(1))


@pytest.mark.parametrize(
    ("expression", "error", "stored"),
    [
        ("math.abs(-1)", "undeclared reference to 'math'", 1),
        ("math.greatest(1, 2)", "undeclared reference to 'math'", 2),
        ("'abc'.reverse()", "no matching overload for 'reverse'", "cba"),
        ("int(' 5')", "type conversion error from 'string' to 'int'", 5),
        ("double(dyn('0x10'))", "type conversion error from 'string' to 'double'", 16.0),
        ("int(timestamp('1970-01-01t00:00:05Z'))", "invalid timestamp argument", 5),
        ("[object.x, 'a'].size()", "expected type 'dyn' but found 'string'", 2),
        ("{'a': 1, 'b': dyn(2)}.size()", "expected type 'int' but found 'dyn'", 2),
        ("{'a': 1}.`a`", "unsupported syntax: '`'", 1),
        (r"'a'.matches('\\C')", "invalid matches argument", True),
        ("'%.1f'.format([1])", "fixed-point clause can only be used on doubles", "1.0"),
        ("'%s'.format([1, 2])", "too many arguments supplied to string.format", "1"),
    ],
)
def test_what_kubernetes_refuses_is_refused_when_new_and_runs_when_stored(
    expression: str, error: str, stored: object
) -> None:
    with pytest.raises(CelCompileError, match=re.escape(error)):
        Environment(is_new=True).compile(expression)
    assert value(expression) == stored


@pytest.mark.parametrize(
    "expression",
    [
        "'`' + \"`\" + r'`' + '''`''' // `",
        "[1, 2].reverse()",
        "[object.a, object.b]",
        "[namespaceObject.metadata.name, 'a']",
        "'%s and %d'.format([object.a, 1])",
    ],
)
def test_what_only_looks_alike_is_accepted(expression: str) -> None:
    assert Environment(is_new=True).compile(expression).result in (
        "string",
        "list(int)",
        "list(dyn)",
    )


def test_a_new_device_selector_is_checked_too() -> None:
    assert compile_new_selector("'a' in [device.driver, 'b']").result == "bool"
    with pytest.raises(CelCompileError, match="'math'"):
        compile_new_selector("math.abs(1) == 1")


@pytest.mark.parametrize(
    ("conversion", "text"),
    [
        ("int", " 5"),
        ("uint", "+5"),
        ("double", "1e999"),
        ("bool", "yes"),
        ("timestamp", "2020-01-01T00:00:00z"),
        ("timestamp", "2020-1-1T00:00:00Z"),
        ("timestamp", "2020-01-01T00:00:00+0100"),
        ("duration", "3000000h"),
    ],
)
def test_a_string_that_go_cannot_read_is_an_error(conversion: str, text: str) -> None:
    with pytest.raises(CelEvaluationError, match="type conversion error from 'string'"):
        value(f"{conversion}(object.x)", text)


@pytest.mark.parametrize(
    ("expression", "text", "result"),
    [
        ("int(object.x)", "+5", 5),
        ("int(object.x)", 5.5, 5),
        ("double(object.x)", 5, 5.0),
        ("bool(object.x)", "T", True),
        ("string(duration('1µs'))", "", "0.000001s"),
        ("string(duration(object.x))", "1500μs", "0.0015s"),
        ("string(timestamp(object.x))", "2020-01-01T00:00:00,50Z", "2020-01-01T00:00:00.5Z"),
        ("string(1.0 / 0.0)", "", "+Inf"),
        ("[object.?x, object.?y].unwrapOpt()", "a", ["a"]),
        ("optional.unwrap([optional.none(), optional.of(1)])[0] + 1", "", 2),
        ("'%s'.format([['a']])", "", '["a"]'),
        ("'%s'.format([object.x])", {"b": [1.5], "a": "\n"}, '{"a":"\\n", "b":[1.500000]}'),
        ("'%s %s'.format([[duration('90s')], 1e6])", "", '[duration("90s")] 1e+06'),
        ("'%.2f%% %x %b'.format([1234.5, 'hi', true])", "", "1,234.50% 6869 1"),
    ],
)  # fmt: skip
def test_values_are_those_of_go(expression: str, text: object, result: object) -> None:
    assert value(expression, text) == result


def test_a_clause_refuses_another_type_at_run_time() -> None:
    with pytest.raises(CelEvaluationError, match="decimal clause can only be used on integers"):
        value("'%d'.format([object.x])", 1.5)


def test_a_substring_may_reach_the_end_of_its_string() -> None:
    assert value("object.x.substring(1, size(object.x))", "aé☃") == "é☃"
    assert value(r"'a\x00b'.substring(0, 3)") == "a\0b"
    with pytest.raises(CelEvaluationError, match=r"^index out of range: 4$"):
        value("'abc'.substring(0, 4)")
    with pytest.raises(CelEvaluationError, match=r"^invalid substring range\. start: 2, end: 1$"):
        value("'abc'.substring(2, 1)")
