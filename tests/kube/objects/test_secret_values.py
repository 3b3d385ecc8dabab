"""The values in a Secret, or in a patch of one."""

import pytest

from podling.kube.objects import secret_values


@pytest.mark.parametrize(
    ("content", "values"),
    [
        ({"data": {"a": "b25l"}, "stringData": {"b": "dHdv"}, "type": "x"}, [b"one", b"dHdv"]),
        ({"data": {"a": "b25l\ndHdv\n"}}, [b"onetwo"]),
        ({"data": {"a": "b25l!"}}, [b"b25l!"]),
        ({"stringData": {"a": [4711, {"b": "c"}], "d": None}}, [b"4711", b"c"]),
        ({"stringData": {"a": "\ud800"}}, [b"?"]),
        ({"stringData": {"namespace": "shop"}}, []),
        ([{"op": "add", "path": "/data/a/b", "value": "b25l"}], [b"one"]),
        ([{"op": "add", "path": "/stringData", "value": {"a": "one"}}], [b"one"]),
        ([{"op": "replace", "path": "", "value": {"data": {"a": "b25l"}}}], [b"one"]),
        ([{"op": "add", "path": "/type", "value": "x"}, {"op": "remove", "path": "/data"}], []),
        (None, []),
    ],
)
def test_values_are_found_also_in_patches_and_invalid_secrets(content, values):
    assert list(secret_values.of(content, "shop")) == values
