import pytest

from podling.kube.cel.rule_paths import resolve

NUMBER = {"type": "number"}
SCHEMA = {
    "type": "object",
    "properties": {
        "map": {
            "type": "object",
            "additionalProperties": {"type": "object", "properties": {"n": NUMBER}},
        },
        "white space": NUMBER,
        "'quoted'": NUMBER,
        "a": {
            "type": "object",
            "properties": {"it's": NUMBER, "b.c": NUMBER, "34": NUMBER, "bell\a": NUMBER},
        },
        "list": {"type": "array", "items": {"type": "object", "properties": {"a": NUMBER}}},
    },
}


@pytest.mark.parametrize(
    ("path", "resolved"),
    [
        (".a", "a"),
        (".a.34", "a.34"),
        (".a['b.c']", "a.b.c"),
        (".a.it's", "a.it's"),
        (r".a['it\'s']", "a.it's"),
        (r".a['bell\a']", "a.bell\a"),
        (r"['\'quoted\'']", "'quoted'"),
        (".white space", "white space"),
        (".map.key", "map[key]"),
        (".map['a key'].n", "map[a key].n"),
        (".list", "list"),
    ],
)
def test_a_path_leads_to_a_field(path: str, resolved: str) -> None:
    assert resolve(path, SCHEMA)[0] == resolved


@pytest.mark.parametrize(
    ("path", "error"),
    [
        ("a", "expected [ or . but got: a"),
        (".", "unexpected end of JSON path"),
        (".a['b.c'", "unexpected end of JSON path"),
        (". a", "does not refer to a valid field"),
        (".c", "does not refer to a valid field"),
        (".a..b", "does not refer to a valid field"),
        (".list.a", "does not refer to a valid field"),
        (".list[0]", "expected single quoted string but got 0"),
        (r".a['\x']", r"invalid string literal: invalid escape char \x"),
    ],
)
def test_a_path_that_leads_nowhere_is_refused(path: str, error: str) -> None:
    with pytest.raises(ValueError) as raised:
        resolve(path, SCHEMA)
    assert str(raised.value) == error
