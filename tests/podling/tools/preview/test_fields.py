"""Differences name the field that a reader would look for."""

from podling.tools.preview.fields import Field, compare


def env(*names):
    return {"env": [{"name": name, "value": "1"} for name in names]}


def test_an_inserted_item_does_not_shift_the_others():
    assert list(compare(env("A", "C"), env("A", "B", "C"))) == [
        Field("env[B]", None, {"name": "B", "value": "1"})
    ]


def test_another_order_is_a_difference():
    assert list(compare(env("A", "B"), env("B", "A"))) == [
        Field("env[*].name", ["A", "B"], ["B", "A"])
    ]


def test_lists_without_unique_names_are_shown_whole():
    assert [each.path for each in compare(env("A", "A"), env("A"))] == ["env"]
    assert list(compare({"args": ["a"]}, {"args": ["b"]})) == [Field("args", ["a"], ["b"])]


def test_an_empty_map_and_a_false_value_differ_from_nothing():
    found = compare({}, {"emptyDir": {}, "replicas": 0})
    assert list(map(str, found)) == ["emptyDir: (none) -> {}", "replicas: (none) -> 0"]


def test_a_file_shows_only_its_changed_lines():
    assert str(Field("data.ini", "a\nb\nc\n", "a\nB\nc\n")) == 'data.ini:\n  - "b"\n  + "B"'


def test_a_value_is_cut_and_cannot_control_the_terminal():
    text = str(Field("data.x", None, "\x1b[2J" + "x" * 5000))
    assert "\x1b" not in text
    assert len(text) < 300
