"""Scalars and keys as sigs.k8s.io/yaml has them; limits that hostile documents cannot pass."""

import contextlib
from typing import Any

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.kube.encoding import strict_yaml
from podling.kube.encoding.strict_json import MAX_VALUES
from podling.kube.encoding.strict_yaml import YamlError
from tests.kube.json_values import VALUES


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("yes", True), ("On", True), ("y", True), ("TRUE", True), ("yEs", "yEs"),
        ("no", False), ("off", False), ("N", False),
        ("~", None), ("", None), ("Null", None),
        ("017", 15), ("0o17", 15), ("08", 8), ("0x1F", 31), ("-0b11", -3), ("1_000", 1000),
        ("+1", 1), ("18446744073709551615", 18446744073709551615),
        ("18446744073709551616", 1.8446744073709552e19),
        ("0xffffffffffffffffff", "0xffffffffffffffffff"),
        ("3.0", 3), ("1e3", 1000), (".5", 0.5), ("1.", 1), ("1e999", "1e999"), ("._5", "._5"),
        ("1:30", "1:30"), ("2001-12-14", "2001-12-14"),
        ("2001-12-14t21:59:43Z", "2001-12-14t21:59:43Z"),
        (".", "."), ("+", "+"), ("1.2.3", "1.2.3"), ("0x", "0x"), ("٣", "٣"),
        ("'yes'", "yes"), ('"1"', "1"), ("!!str 1", "1"), ("! 1", "1"), ("!mine 1", "1"),
        ("!!float 1", 1), ("!!int 0x1", 1), ("!!binary aGk=", "hi"),
    ],
)  # fmt: skip
def test_scalars_mean_what_they_mean_to_kubernetes(text: str, value: Any) -> None:
    read = strict_yaml.loads(f"a: {text}".encode())[0]["a"]
    assert (read, type(read)) == (value, type(value))


@pytest.mark.parametrize(
    ("key", "text"),
    [
        ("1", "1"), ("017", "15"), ("1.50", "1.5"), ("3.0", "3"), ("0.1", "0.1"), ("1e10", "1e+10"),
        ("1234567.0", "1.234567e+06"), ("0.00001", "1e-05"), ("1e300", ".inf"), (".nan", ".nan"),
        ("-.inf", "-.inf"), ("yes", "true"), ("n", "false"), ("'1'", "1"),
        ("2001-01-01", "2001-01-01"),
    ],
)  # fmt: skip
def test_keys_become_text(key: str, text: str) -> None:
    assert strict_yaml.loads(f"{key}: x".encode())[0] == {text: "x"}


def test_of_equal_keys_the_last_counts_and_its_line_is_told() -> None:
    body = b"a: 1\nspec: [{b: 1, b: 2}]\n1: x\n'1': z\na:\n  c: 3\n"
    value, duplicates = strict_yaml.loads(body)
    assert value == {"a": {"c": 3}, "spec": [{"b": 2}], "1": "z"}
    assert duplicates == [
        f'line {line}: key "{key}" already set in map'
        for line, key in ((2, "b"), (4, "1"), (6, "a"))
    ]


def test_aliases_are_copies_and_merges_fill_in() -> None:
    value, _ = strict_yaml.loads(
        b"one: &one {a: 1}\ntwo: &two {a: 2, b: 2}\nsame: *one\nboth: {<<: [*one, *two], c: 3}\n"
    )
    assert value["both"] == {"a": 1, "b": 2, "c": 3}
    assert value["same"] == value["one"]
    assert value["same"] is not value["one"]


LAUGHS = b"a0: &a0 [x]\n" + b"".join(
    b"a%d: &a%d [%s]\n" % (n, n, b",".join([b"*a%d" % (n - 1)] * 9)) for n in range(1, 12)
)


@pytest.mark.parametrize(
    ("body", "complaint"),
    [
        (b"[" * 5000, "flow level|nested"),
        (b"{a: " * 5000, "flow level|nested"),
        (b"- " * 5000, "nested"),
        (b"[" + b"[]," * MAX_VALUES + b"]", f"more than {MAX_VALUES} values"),
        (b"a: 1\n" * (MAX_VALUES + 1), f"more than {MAX_VALUES} values"),
        (LAUGHS, "more than 130000 values"),
        (b"a: &a " + b"x" * 1_000_000 + b"\nb: [*a, *a, *a, *a]", "more than 3145728 characters"),
        (b"a: &a [*a]", "unknown anchor"),
        (b"a: *nothing", "unknown anchor|undefined alias"),
        (b"{a: 1}: 1", "cannot be the key"),
        (b"~: 1", "cannot be the key"),
        (b"b: &b [1]\n? *b\n: 1", "cannot be the key"),
        (b"a: .nan", "unsupported value"),
        (b"<<: 1", "map merge requires"),
        (b"!!int x", "cannot decode"),
        (b"!!binary x", "base64"),
        (b"a: 1\n---\na: 2", "more than one"),
        (b"a: \xff", "error converting"),
        (b"a: b: c", "error converting"),
        (b"\0", "error converting"),
    ],
    ids=lambda value: repr(value)[:24],
)
def test_what_cannot_be_read_or_costs_too_much_is_refused(body: bytes, complaint: str) -> None:
    with pytest.raises(YamlError, match=complaint):
        strict_yaml.loads(body)


@given(VALUES)
def test_json_is_yaml(value: Any) -> None:
    assert strict_yaml.loads(orjson.dumps(value))[0] == value


@given(st.binary() | st.text(alphabet="{}[]\",:ab01 \\\n-&*?!|>#%<'.").map(str.encode))
def test_any_bytes_are_json_or_a_yaml_error(body: bytes) -> None:
    with contextlib.suppress(YamlError):
        orjson.dumps(strict_yaml.loads(body)[0])


def test_empty_documents_are_skipped_and_a_second_one_is_refused() -> None:
    assert strict_yaml.loads(b"---\n---\na: 1\n---\n# the end\n") == ({"a": 1}, [])
    with pytest.raises(strict_yaml.YamlError, match="more than one YAML document"):
        strict_yaml.loads(b"a: 1\n---\n''\n")


def test_an_alias_cannot_nest_values_beyond_what_json_can_hold() -> None:
    body = b"a: &a %b%b\nb: %b*a%b" % (b"[" * 150, b"]" * 150, b"[" * 150, b"]" * 150)
    with pytest.raises(YamlError, match="nested more than"):
        strict_yaml.loads(body)


def test_a_stream_yields_each_document_with_its_line() -> None:
    found = strict_yaml.documents(b"a: 1\n---\n# Empty\n---\nb: 1\nb: 2\n")
    duplicate = 'line 6: key "b" already set in map'
    assert list(found) == [(1, {"a": 1}, []), (2, None, []), (4, {"b": 2}, [duplicate])]
