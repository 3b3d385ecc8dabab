import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from podling.kube.objects import field_selectors
from podling.kube.objects.field_selectors import FieldRequirement, FieldSelector, SelectableFields
from podling.kube.objects.label_selectors import SelectorError


def test_terms_are_parsed() -> None:
    selector = field_selectors.parse("spec.nodeName=node-1,status.phase!=Failed,a==b,")
    assert selector.requirements == (
        FieldRequirement("spec.nodeName", "=", "node-1"),
        FieldRequirement("status.phase", "!=", "Failed"),
        FieldRequirement("a", "=", "b"),
    )
    assert selector.matches({"spec.nodeName": "node-1", "a": "b"})
    assert not selector.matches({"spec.nodeName": "node-1", "a": "b", "status.phase": "Failed"})
    assert selector.required("spec.nodeName") == "node-1"
    assert selector.required("status.phase") is None


def test_an_empty_selector_matches_everything() -> None:
    assert field_selectors.parse("").matches({})


def test_an_absent_field_is_empty() -> None:
    assert field_selectors.parse("spec.nodeName=").matches({})
    assert not field_selectors.parse("spec.nodeName!=").matches({})


@pytest.mark.parametrize("text", ["a", "a,b=c", "a=b=c", "a=\\x", "a=\\"])
def test_malformed_selectors_are_refused(text: str) -> None:
    with pytest.raises(SelectorError):
        field_selectors.parse(text)


FIELDS = SelectableFields(
    {
        "metadata.name": ("metadata", "name"),
        "spec.hostNetwork": ("spec", "hostNetwork"),
        "spec.unschedulable": ("spec", "unschedulable"),
        "status.replicas": ("status", "replicas"),
    },
    {"spec.unschedulable": "false"},
)


def test_a_field_that_cannot_be_selected_by_is_refused() -> None:
    assert FIELDS.parse("spec.hostNetwork=a").requirements
    with pytest.raises(SelectorError, match=r"^field label not supported: spec\.color$"):
        FIELDS.parse("spec.color=red")
    plain = SelectableFields({"metadata.name": ("metadata", "name")})
    with pytest.raises(SelectorError, match=r'^"spec\.color" is not a known field selector: only'):
        plain.parse("spec.color=red")


def test_an_objects_fields_are_texts_with_their_defaults() -> None:
    obj = {"metadata": {"name": "a"}, "spec": {"hostNetwork": True}, "status": {"replicas": 3}}
    assert FIELDS.values(obj) == {
        "metadata.name": "a",
        "spec.hostNetwork": "true",
        "spec.unschedulable": "false",
        "status.replicas": "3",
    }
    assert FIELDS.values({"metadata": None})["metadata.name"] == ""


def test_another_field_counts_where_one_is_empty() -> None:
    fields = SelectableFields({"a": ("a",), "b": ("b",)}, second={"a": ("b",)})
    assert fields.values({"b": "2"}) == {"a": "2", "b": "2"}
    assert fields.values({"a": "1", "b": "2"}) == {"a": "1", "b": "2"}


@given(st.lists(st.tuples(st.sampled_from("abc"), st.sampled_from(["=", "!="]), st.text())))
def test_a_printed_selector_is_parsed_back(terms: list[tuple[str, str, str]]) -> None:
    selector = FieldSelector(tuple(FieldRequirement(*term) for term in terms))
    assert field_selectors.parse(str(selector)) == selector


@given(st.text(alphabet="a=!,\\. ", max_size=20) | st.text())
def test_any_text_is_a_selector_or_a_selector_error(text: str) -> None:
    with contextlib.suppress(SelectorError):
        field_selectors.parse(text)


def test_an_escaped_comma_or_equals_sign_is_a_part_of_the_value():
    selector = field_selectors.parse(r"reason=a\,b\=c\\,type=Normal")
    assert selector.matches({"reason": "a,b=c\\", "type": "Normal"})
