"""YAML is written so that kubectl and kube-apiserver read back what there was."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.kube.encoding import strict_yaml, yaml_writer
from tests.kube.json_values import VALUES


def test_it_looks_as_kubectl_writes_it() -> None:
    value = {"kind": "Pod", "apiVersion": "v1", "spec": {"args": ["a", "1"], "x": []}}
    text = 'apiVersion: v1\nkind: Pod\nspec:\n  args:\n  - a\n  - "1"\n  x: []\n'
    assert yaml_writer.dumps(value).decode() == text


@pytest.mark.parametrize(
    "text",
    ["y", "no", "017", "0o17", "1e3", "1_0", "", "~", "a: b", "# a", "a\nb\n", " a\n b", "é"],
)
def test_text_stays_text(text: str) -> None:
    written = yaml_writer.dumps({"a": text, text: "b"})
    assert strict_yaml.loads(written) == ({"a": text, text: "b"}, [])


def test_long_text_is_one_line() -> None:
    assert yaml_writer.dumps({"a": "word " * 100 + "end"}).count(b"\n") == 1


@pytest.mark.ci
@given(st.dictionaries(st.text(max_size=9), VALUES))
def test_what_is_written_reads_the_same(value: dict[str, Any]) -> None:
    assert strict_yaml.loads(yaml_writer.dumps(value))[0] == value
