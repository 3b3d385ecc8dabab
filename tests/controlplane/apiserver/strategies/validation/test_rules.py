import pytest

from podling.controlplane.apiserver.strategies.validation import rules
from podling.controlplane.apiserver.strategies.validation.rules import Rule
from podling.kube.objects import names
from podling.kube.objects.meta import Object


@pytest.mark.parametrize(
    ("rule", "good", "bad", "error"),
    [
        (
            rules.not_negative("a.b"),
            {"a": {"b": 0}},
            {"a": {"b": -1}},
            "at.a.b: Invalid value: -1: must be greater than or equal to 0",
        ),
        (rules.required("a", "please"), {"a": 0}, {"a": ""}, "at.a: Required value: please"),
        (rules.one_of("a", "x", "y"), {"a": "x"}, {}, "at.a: Required value"),
        (
            rules.maybe_one_of("a", "x", "y"),
            {},
            {"a": "z"},
            'at.a: Unsupported value: "z": supported values: "x", "y"',
        ),
        (rules.matches("a", names.path_segment_errors), {"a": "b"}, {"a": ".."},
         "at.a: Invalid value: \"..\": may not be '..'"),
        (
            rules.count_or_percent("a"),
            {"a": "100%"},
            {"a": "101%"},
            'at.a: Invalid value: "101%": must not be greater than 100%',
        ),
        (
            rules.not_above("all", "some"),
            {"all": 1, "some": 1},
            {"some": 1},
            "at.some: Invalid value: 1: cannot be greater than at.all",
        ),
        (rules.under("a", rules.required("b")), {}, {"a": {}}, "at.a.b: Required value"),
        (
            rules.each("a", rules.required("b")),
            {"a": [{"b": 1}]},
            {"a": [{"b": 1}, {}]},
            "at.a[1].b: Required value",
        ),
    ],
)  # fmt: skip
def test_a_rule_names_the_field_that_breaks_it(
    rule: Rule, good: Object, bad: Object, error: str
) -> None:
    assert rules.check([rule], good, "at") == []
    assert [str(each) for each in rules.check([rule], bad, "at")] == [error]


def test_only_an_empty_list_is_as_good_as_absent_to_an_immutable_field() -> None:
    old: Object = {"a": {"b": [], "c": None}, "d": 1}
    assert rules.immutable({"a": {}, "d": 1}, old, ["a", "d"]) == []
    assert rules.immutable({"d": 1}, old, ["a"])
    [error] = rules.immutable({"a": {"b": [1]}, "d": 1}, old, ["a", "d"])
    assert str(error) == 'a: Invalid value: {"b":[1]}: field is immutable'
