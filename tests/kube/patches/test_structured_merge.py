import copy
from typing import Any

import pytest

from podling.kube.patches import structured_merge
from tests.kube.patches.widgets import WIDGET, widget

Spec = dict[str, Any]
A, B, C = ({"name": name} for name in "abc")
KEY_A, KEY_B = 'k:{"name":"a"}', 'k:{"name":"b"}'


@pytest.mark.parametrize(
    ("old", "new", "changed", "removed"),
    [
        ({"size": 1}, {"size": 2}, {"f:size": {}}, None),
        ({"size": 1}, {"color": "x"}, {"f:color": {}}, {"f:size": {}}),
        ({}, {"part": {"size": 1}}, {"f:part": {".": {}, "f:size": {}}}, None),
        ({"part": {}}, {"part": {"size": 1}}, {"f:part": {"f:size": {}}}, None),
        ({"part": {"size": 1}}, {"part": {}}, None, {"f:part": {"f:size": {}}}),
        ({"labels": {"a": "1"}}, {"labels": {"a": "2"}}, {"f:labels": {"f:a": {}}}, None),
        ({"selector": {"a": "1"}}, {"selector": {"b": "1"}}, {"f:selector": {}}, None),
        ({"reference": {"name": "a"}}, {"reference": {}}, {"f:reference": {}}, None),
        (
            {"granularReference": {"name": "a", "uid": "1"}},
            {"granularReference": {"name": "b"}},
            {"f:granularReference": {"f:name": {}}},
            {"f:granularReference": {"f:uid": {}}},
        ),
        ({"args": ["a"]}, {"args": ["a", "b"]}, {"f:args": {}}, None),
        ({"tags": ["a", "b"]}, {"tags": ["b", "a"]}, None, None),
        ({"tags": ["a"]}, {"tags": ["b"]}, {"f:tags": {'v:"b"': {}}}, {"f:tags": {'v:"a"': {}}}),
        ({"parts": [A, B]}, {"parts": [B, A]}, None, None),
        (
            {"parts": [A, B]},
            {"parts": [{"name": "a", "size": 1}]},
            {"f:parts": {KEY_A: {"f:size": {}}}},
            {"f:parts": {KEY_B: {".": {}, "f:name": {}}}},
        ),
        ({"ports": [{"port": 1}]}, {"ports": [{"port": 1, "protocol": "TCP"}]},
         {"f:ports": {'k:{"port":1,"protocol":"TCP"}': {"f:protocol": {}}}}, None),
        ({"free": {"a": {"b": 1}}}, {"free": {"a": {"b": 2}}}, {"f:free": {"f:a": {"f:b": {}}}},
         None),
        ({"free": {"a": [1]}}, {"free": {"a": [1, 2]}}, {"f:free": {"f:a": {}}}, None),
        ({"parts": [A, A]}, {"parts": [A]}, {"f:parts": {KEY_A: {".": {}, "f:name": {}}}}, None),
    ],
)  # fmt: skip
def test_compare(old: Spec, new: Spec, changed: Spec | None, removed: Spec | None) -> None:
    found = structured_merge.compare(widget(old), widget(new), WIDGET)
    assert found.changed == ({"f:spec": changed} if changed else {})
    assert found.removed == ({"f:spec": removed} if removed else {})


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"size": 1, "part": {"size": 1}}, {"f:size": {}, "f:part": {"f:size": {}}}),
        ({"part": {}, "selector": {}}, {"f:part": {}, "f:selector": {}}),
        ({"size": None}, {"f:size": {}}),
        ({"labels": {"a": "1"}}, {"f:labels": {"f:a": {}}}),
        ({"byName": {"x": {"size": 1}}}, {"f:byName": {"f:x": {".": {}, "f:size": {}}}}),
        ({"parts": [A]}, {"f:parts": {KEY_A: {".": {}, "f:name": {}}}}),
        ({"size": 1, "parts": []}, {"f:size": {}}),
        ({"ports": [{"port": 1}]}, {"f:ports": {'k:{"port":1,"protocol":"TCP"}':
                                                {".": {}, "f:port": {}}}}),
    ],
)  # fmt: skip
def test_what_a_configuration_claims(spec: Spec, expected: Spec) -> None:
    claimed = structured_merge.configured({"spec": spec}, WIDGET)
    assert claimed == {"f:spec": expected}


@pytest.mark.parametrize(
    ("live", "applied", "expected"),
    [
        ({"size": 1, "color": "x"}, {"size": 2}, {"size": 2, "color": "x"}),
        ({"labels": {"a": "1"}}, {"labels": {"b": "1"}}, {"labels": {"a": "1", "b": "1"}}),
        ({"selector": {"a": "1"}}, {"selector": {"b": "1"}}, {"selector": {"b": "1"}}),
        ({"args": ["a"]}, {"args": ["b"]}, {"args": ["b"]}),
        ({"labels": {"a": "1"}}, {"labels": {}}, {"labels": {"a": "1"}}),
        ({"free": {"a": {"b": 1}}}, {"free": {"a": {"c": 1}}}, {"free": {"a": {"b": 1, "c": 1}}}),
        ({"free": {"a": {"b": 1}}}, {"free": {"a": "x"}}, {"free": {"a": "x"}}),
        (
            {"parts": [{"name": "a", "size": 1}]},
            {"parts": [{"name": "a", "tags": ["x"]}]},
            {"parts": [{"name": "a", "size": 1, "tags": ["x"]}]},
        ),
        (
            {"ports": [{"port": 1, "protocol": "TCP"}, {"port": 1, "protocol": "UDP"}]},
            {"ports": [{"port": 1, "name": "x"}]},
            {
                "ports": [
                    {"port": 1, "protocol": "TCP", "name": "x"},
                    {"port": 1, "protocol": "UDP"},
                ]
            },
        ),
    ],
)
def test_merge(live: Spec, applied: Spec, expected: Spec) -> None:
    before = copy.deepcopy((live, applied))
    assert structured_merge.merge(widget(live), widget(applied), WIDGET) == widget(expected)
    assert (live, applied) == before


@pytest.mark.parametrize(
    ("live", "applied", "expected"),
    [
        ("abc", "b", "abc"),
        ("abc", "cba", "cba"),
        ("abc", "ca", "bca"),
        ("abc", "d", "abcd"),
        ("abc", "da", "dabc"),
        ("abc", "bda", "bcda"),
        ("", "ba", "ba"),
        ("axb", "ba", "xba"),
    ],
)
def test_the_order_of_a_merged_list(live: str, applied: str, expected: str) -> None:
    merged = structured_merge.merge(
        widget({"tags": list(live)}), widget({"tags": list(applied)}), WIDGET
    )
    assert "".join(merged["spec"]["tags"]) == expected


@pytest.mark.parametrize(
    ("spec", "last", "owned", "expected"),
    [
        ({"size": 1, "color": "x"}, {"f:size": {}}, {"f:color": {}}, {"color": "x"}),
        ({"size": 1, "color": "x"}, {"f:size": {}}, {"f:size": {}}, {"size": 1, "color": "x"}),
        # A struct goes with the defaults in it, and stays with what somebody owns there.
        ({"color": "x", "part": {"size": 1, "name": "default"}}, {"f:part": {"f:size": {}}},
         {"f:color": {}}, {"color": "x"}),
        ({"part": {"size": 1, "name": "n"}}, {"f:part": {"f:size": {}}},
         {"f:part": {"f:name": {}}}, {"part": {"name": "n"}}),
        # An item stays only if it is owned itself.
        ({"color": "x", "parts": [A, {"name": "b", "size": 1}]},
         {"f:parts": {KEY_B: {".": {}, "f:name": {}}}},
         {"f:color": {}, "f:parts": {KEY_A: {".": {}}, KEY_B: {"f:size": {}}}},
         {"color": "x", "parts": [A]}),
        # An owned map that loses its last entry becomes null.
        ({"labels": {"a": "1"}}, {"f:labels": {"f:a": {}}}, {"f:labels": {}}, {"labels": None}),
    ],
)  # fmt: skip
def test_prune(spec: Spec, last: Spec, owned: Spec, expected: Spec) -> None:
    pruned = structured_merge.prune(widget(spec), {"f:spec": last}, {"f:spec": owned}, WIDGET)
    assert pruned == widget(expected)
