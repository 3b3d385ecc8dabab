"""Scenario files mean what their authors expect, whether people or programs wrote them."""

import json

import pytest

from podling.tools.drill import scenario as drills
from podling.tools.explore import scenario as explorations


@pytest.fixture
def drill(tmp_path):
    def load(text):
        (tmp_path / "file").write_text(f"version: 1\n{text}")
        return drills.load(tmp_path / "file", {"check": "true"})

    return load


@pytest.fixture
def exploration(tmp_path):
    def load(text):
        (tmp_path / "file").write_text(text)
        return explorations.load(tmp_path / "file")

    return load


@pytest.mark.parametrize("nothing", ["", "null", "~"])
@pytest.mark.parametrize("key", ["namespace", "command", "clientLabels", "allowDisruption", "lag"])
def test_an_option_without_a_value_is_not_given(drill, key, nothing):
    assert drill(f"{key}: {nothing}") == drill("")


def test_a_misspelled_option_is_refused_even_without_a_value(drill):
    with pytest.raises(drills.DrillError, match="unknown field `namespaze`"):
        drill("namespaze:")


def test_a_url_clears_a_shared_option_with_an_empty_value(drill):
    found = drill("request: PUT\nrate: 5/s\nurl: [{url: 'http://web', rate: }]")
    assert [(each.request, each.rate) for each in found.requests()] == [("PUT", "")]


@pytest.mark.parametrize(
    ("word", "meaning"), [("yes", True), ("On", True), ("1", True), ("no", False), ("false", False)]
)
def test_a_switch_takes_the_booleans_of_yaml(drill, word, meaning):
    assert drill(f"allowDisruption: {word}").allow_disruption is meaning


def test_quoted_words_and_bodies_stay_text(drill):
    found = drill("namespace: 'null'\ncommand: yes\nurl: http://web\ndata: null")
    assert (found.namespace, found.command, found.data) == ("null", ["yes"], "null")


def test_arguments_variables_and_outputs_stay_as_typed(exploration):
    found = exploration(
        "version: 1\nsetup:\noperator: [run, null, ~, 0755]\nenv: {A: null, B: , NULL: off}\n"
        "exec: [{command: jq, output: null}]"
    )
    assert found.operator == ["run", "null", "~", "0755"]
    assert found.env == {"A": "null", "B": "", "NULL": "off"}
    assert found.exec[0].output == "null"


@pytest.mark.parametrize("word", ["plain", "\N{ROCKET}"])
def test_json_means_the_same_with_an_escaped_emoji(exploration, word):
    content = {"version": 1, "operator": [word, 2, True], "serviceAccount": None, "setup": None}
    found = exploration(json.dumps(content))
    assert (found.operator, found.service_account) == ([word, "2", "true"], None)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("clientLabels:\n\ta: b", "line 3 is indented with a tab"),
        ("clientLabels:\n\xa0\xa0a: b", "line 3 has a no-break space"),
        ("namespace:\xa0shop\nlag: 1s", "line 2 has a no-break space"),
    ],
)
def test_an_invisible_cause_is_named(drill, text, message):
    with pytest.raises(drills.DrillError, match=message):
        drill(text)


@pytest.mark.parametrize("key", ["request", "rate", "header", "expectStatus"])
def test_null_in_a_url_leaves_the_common_option_in_force(drill, key):
    common = "request: PUT\nrate: 5/s\nheader: 'A: b'\nexpectStatus: 201\n"
    found = drill(f"{common}url: [{{url: 'http://web', {key}: null}}]")
    assert found.requests() == drill(f"{common}url: ['http://web']").requests()


def test_a_url_s_body_and_quoted_words_may_be_null(drill):
    (request,) = drill("url: [{url: 'http://web', data: null, request: 'null'}]").requests()
    assert (request.data, request.method) == ("null", "null")


@pytest.mark.parametrize(
    ("own", "sent"),
    [("'B: 2'", {"A": "1", "B": "2"}), ("['a: 2']", {"A": "2"}), ("'A:'", {}), ("[]", {})],
)
def test_a_url_s_headers_add_to_the_common_ones(drill, own, sent):
    (request,) = drill(f"header: 'A: 1'\nurl: [{{url: 'http://web', header: {own}}}]").requests()
    assert request.headers() == {"User-Agent": "podling-drill", "Accept": "*/*", **sent}
