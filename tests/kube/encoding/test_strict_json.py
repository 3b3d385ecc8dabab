import contextlib
import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.kube.encoding import strict_json
from podling.kube.encoding.strict_json import JsonError
from tests.kube.json_values import VALUES


def test_keys_that_occur_twice_are_named_by_their_path() -> None:
    body = b'{"a": 1, "a": 2, "spec": {"containers": [{"b": {}, "b": {"c": 1}}]}, "a": 3}'
    value, duplicates = strict_json.loads(body)
    assert value == {"a": 3, "spec": {"containers": [{"b": {"c": 1}}]}}
    assert duplicates == ['duplicate field "a"', 'duplicate field "spec.containers[0].b"']


@pytest.mark.parametrize("colon", [b":", rb"\u003a", rb"\u003A"])
def test_a_colon_in_a_string_hides_no_duplicate(colon: bytes) -> None:
    body = b'{"a": 1, "a": "%b"}' % colon
    assert strict_json.loads(body) == ({"a": ":"}, ['duplicate field "a"'])


def test_nobody_looks_for_them_unasked() -> None:
    assert strict_json.loads(b'{"a":1,"a":2}', find_duplicates=False) == ({"a": 2}, [])


@pytest.mark.parametrize("body", [b"", b"{", b"{'a':1}", b"{}x", b"\xff", b'{"a":NaN}', b"[1,]"])
def test_what_is_not_json_is_refused(body: bytes) -> None:
    with pytest.raises(JsonError, match="error decoding JSON"):
        strict_json.loads(body)


@pytest.mark.parametrize("depth", [201, 1000, 100_000])
def test_nesting_has_its_limit(depth: int) -> None:
    for body in (b"[" * depth + b"]" * depth, b'{"a":' * depth + b"1" + b"}" * depth):
        with pytest.raises(JsonError):
            strict_json.loads(body)


def test_many_brackets_side_by_side_are_not_deep() -> None:
    body = json.dumps({"a": [{}] * 1000}).encode()
    assert strict_json.loads(body)[0] == {"a": [{}] * 1000}


def test_a_number_of_any_length_does_no_harm() -> None:
    value, _ = strict_json.loads(b'{"a":' + b"1" * 300 + b',"b": 1}')
    assert value["a"] == pytest.approx(1.1111e299, rel=1e-3)
    with pytest.raises(JsonError):
        strict_json.loads(b'{"a":' + b"1" * 5000 + b"}")


def test_the_refusal_is_worded_as_upstream_does() -> None:
    assert strict_json.strict_error(["spec.foo"], ['duplicate field "spec.bar"']) == (
        'strict decoding error: unknown field "spec.foo", duplicate field "spec.bar"'
    )


@pytest.mark.ci
@given(VALUES, st.booleans())
def test_what_json_writes_is_read_back_without_duplicates(value: Any, spaced: bool) -> None:
    body = json.dumps(value, indent=2 if spaced else None).encode()
    assert strict_json.loads(body) == (value, [])


@given(st.binary() | st.text(alphabet='{}[]",:ab01 \\u').map(str.encode))
def test_any_bytes_are_json_or_a_json_error(body: bytes) -> None:
    with contextlib.suppress(JsonError):
        strict_json.loads(body)


@pytest.mark.parametrize(
    ("body", "refused"),
    [
        (b"[" + b"[]," * strict_json.MAX_VALUES + b"[]]", True),
        (b"{" + b'"a":1,' * strict_json.MAX_VALUES + b'"a":1}', True),
        (b'["' + b'","' * strict_json.MAX_VALUES + b'"]', True),
        (b"[" + b"1," * (strict_json.MAX_VALUES - 2) + b"1]", False),
        (b'{"a":"' + b"{[,]}" * strict_json.MAX_VALUES + b'"}', False),
        (b'{"a":"' + b'\\",' * strict_json.MAX_VALUES + b'"}', False),
        (b'{"a":"' + b"\\\\," * strict_json.MAX_VALUES + b'"}', False),
    ],
    ids=lambda value: repr(value)[:16],
)
def test_values_are_counted_and_text_is_none(body: bytes, refused: bool) -> None:
    assert strict_json.has_more_values(body) is refused
    if refused:
        with pytest.raises(JsonError, match="more than 130000 values"):
            strict_json.loads(body)


def test_keys_that_occur_often_are_named_once() -> None:
    body = b"{" + b",".join(b'"%d":1,"%d":1' % (n, n) for n in range(20_000)) + b"}"
    assert len(strict_json.loads(body)[1]) == strict_json.MAX_DUPLICATES


@pytest.mark.parametrize("innermost", [b"{}", b"[]", b"{},{},{}", b'["{}{}{}"]'])
def test_empty_objects_do_not_hide_the_depth(innermost: bytes) -> None:
    around = strict_json.MAX_DEPTH - 1
    deepest = b"[" * around + innermost + b"]" * around
    strict_json.loads(deepest)
    with pytest.raises(strict_json.JsonError, match="nested"):
        strict_json.loads(b"[" + deepest + b"]")
