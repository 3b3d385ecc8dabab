"""Rules are judged when a custom resource is defined."""

from typing import Any

import pytest

from podling.kube.cel.definitions import rule_definition_errors
from podling.kube.cel.rules import RULES
from podling.kube.custom import schema_rules

TEXT = {"type": "string"}


def spec(of: dict[str, Any], **rule: Any) -> dict[str, Any]:
    return {"type": "object", "properties": {"spec": {**of, RULES: [rule]}}}


def wrong(schema: dict[str, Any]) -> list[str]:
    return [str(error) for error in rule_definition_errors(schema, "schema")]


AT = f"schema.properties[spec].{RULES}[0]"


@pytest.mark.parametrize(
    ("rule", "error"),
    [
        ({"rule": " "}, ".rule: Required value: rule is not specified"),
        (
            {"rule": "true", "message": " "},
            '.message: Invalid value: " ": must be non-empty if specified',
        ),
        (
            {"rule": "true", "message": "a\nb"},
            '.message: Invalid value: "a\\nb": must not contain line breaks',
        ),
        (
            {"rule": "true\n|| true"},
            ".message: Required value: message must be specified if rule contains line breaks",
        ),
        (
            {"rule": "true", "messageExpression": " "},
            ".messageExpression: Required value: messageExpression must be non-empty if specified",
        ),
        (
            {"rule": "true", "reason": "Bad"},
            '.reason: Unsupported value: "Bad": supported values: '
            '"FieldValueDuplicate", "FieldValueForbidden", '
            '"FieldValueInvalid", "FieldValueRequired"',
        ),
        (
            {"rule": "true", "fieldPath": "a"},
            '.fieldPath: Invalid value: "a": must be a valid path',
        ),
        (
            {"rule": "self == 3"},
            '.rule: Invalid value: {"Rule":"self == 3","Message":"","MessageExpression":"",'
            '"Reason":null,"FieldPath":"","OptionalOldSelf":null}: '
            "compilation failed: ERROR: <input>:1:6: found no matching "
            "overload for '_==_' applied to '(string, int)'\n | self == 3\n | .....^",
        ),
        (
            {"rule": "true", "messageExpression": "1"},
            '.messageExpression: Invalid value: {"Rule":"true","Message":"",'
            '"MessageExpression":"1","Reason":null,"FieldPath":"","OptionalOldSelf":null}: '
            "messageExpression must evaluate to a string",
        ),
        (
            {"rule": "true", "optionalOldSelf": True},
            ".optionalOldSelf: Invalid value: true: may not be set if oldSelf is not used in rule",
        ),
    ],
)
def test_a_rule_is_refused_with_the_reason(rule: dict[str, Any], error: str) -> None:
    schema = spec(TEXT, **rule)
    in_fields = [str(each) for each in schema_rules.violations(schema, "schema")]
    assert (in_fields or wrong(schema)) == [AT + error]


def test_right_rules_are_accepted() -> None:
    assert wrong(spec(TEXT, rule="self.size() < 5 && self == oldSelf", message="short")) == []


@pytest.mark.parametrize(("list_type", "accepted"), [("map", True), ("set", False), (None, False)])
def test_old_items_are_known_only_in_lists_of_type_map(
    list_type: str | None, accepted: bool
) -> None:
    item = {"type": "object", "properties": {"k": TEXT}, RULES: [{"rule": "self == oldSelf"}]}
    listed = {"type": "array", "maxItems": 9, "items": item, "x-kubernetes-list-map-keys": ["k"]}
    if list_type:
        listed["x-kubernetes-list-type"] = list_type
    errors = wrong({"type": "object", "properties": {"l": listed}})
    assert errors == (
        []
        if accepted
        else [
            f'schema.properties[l].items.{RULES}[0].rule: Invalid value: "self == oldSelf": '
            "oldSelf cannot be used on "
            "the uncorrelatable portion of the schema within schema.properties[l]"
        ]
    )


HINT = (
    "(try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, "
    "maps, and strings "
    "are declared)"
)


def test_a_rule_may_not_be_able_to_cost_too_much() -> None:
    listed = {"type": "array", "items": TEXT}
    twice = "self.all(x, self.all(y, x == y))"
    of_rule, share, total = wrong(spec(listed, rule=twice))
    assert (
        of_rule
        == f"{AT}.rule: Forbidden: estimated rule cost exceeds budget by factor of more than 100x "
        + HINT
    )
    assert share.startswith(f"{AT}.rule: Forbidden: contributed to estimated rule cost total")
    assert total.startswith("schema: Forbidden: x-kubernetes-validations estimated rule cost total")
    assert (
        wrong(
            spec({"type": "array", "maxItems": 20, "items": {**TEXT, "maxLength": 9}}, rule=twice)
        )
        == []
    )


def test_a_cost_counts_once_for_every_place_of_the_rule() -> None:
    text = {**TEXT, "maxLength": 1000, RULES: [{"rule": "self.matches('^[a-z]*$')"}]}
    assert wrong({"type": "object", "properties": {"a": text}}) == []
    listed = {"type": "array", "items": text}
    first = wrong({"type": "object", "properties": {"a": listed}})[0]
    assert "estimated rule cost exceeds budget" in first
    assert wrong({"type": "object", "properties": {"a": {**listed, "maxItems": 10}}}) == []


NAME = {"type": "string", "maxLength": 253}
NAMES = {"type": "array", "maxItems": 16, "items": NAME}
OWNER = {"type": "object", "properties": {"name": NAME, "names": NAMES}}


@pytest.mark.parametrize(
    ("of", "rule"),
    [
        ({"x-kubernetes-int-or-string": True}, "type(self) == int ? self > 0 : self != '0%'"),
        (NAME, "self.split('.').all(label, label.matches('^[a-z]+$'))"),
        (NAME, "self.split('/')[0].matches('^[a-z]+$')"),
        (NAMES, "self.filter(name, name != '').all(name, name.contains('.'))"),
        (OWNER, "!oldSelf.hasValue() || oldSelf.value().names.all(name, name in self.names)"),
        (OWNER, "oldSelf.?name.orValue('') == '' || sign(quantity(self.name)) > 0"),
    ],
)
def test_what_is_no_part_of_self_counts_as_large_as_self(of: dict[str, Any], rule: str) -> None:
    optional = {"optionalOldSelf": True} if "oldSelf" in rule else {}
    assert wrong(spec(of, rule=rule, **optional)) == []
