"""Files of variables, and variables in a compose file's values."""

import pytest

from podling.deploy import variables

KNOWN = {"A": "1", "EMPTY": ""}


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("$A ${A}x $$A $ $(A) $1", "1 1x $A $ $(A) $1"),
        ("${EMPTY:-d}|${EMPTY-d}|${B-d}", "d||d"),
        ("${EMPTY:+d}|${EMPTY+d}|${B+d}", "|d|"),
        ("${B:-${C:-$A}}!", "1!"),
        ("$B", "<B>"),
    ],
)
def test_variables_are_replaced(text, value):
    assert variables.interpolate(text, KNOWN, lambda name, _: f"<{name}>") == value


@pytest.mark.parametrize("text", ["${A", "${}", "${A/b}", "${B?why}", "${B:-" * 999 + "}" * 999])
def test_a_bad_or_required_variable_is_refused(text):
    with pytest.raises(ValueError, match=r"variable|closed"):
        variables.interpolate(text, KNOWN, lambda *_: "")


def test_a_procfile_s_values_arrive_as_typed():
    text = '# no\nexport A=a$b$$(c)#d # no\n\nB=\'x\n\\n\'\nC="\\"\\n\\d" # no\nD=\nE'

    assert variables.read_env(text) == {"A": "a$b$$(c)#d", "B": "x\n\\n", "C": '"\n\\d', "D": ""}


def test_compose_replaces_variables_outside_single_quotes_and_keeps_unknown_ones():
    notes: list[str] = []

    found = variables.read_env("B=$A\nC=\"${B}\\$A\"\nD='$A'\nE=pa$word\nA", KNOWN, notes.append)

    assert found == {"B": "1", "C": "1$A", "D": "$A", "E": "pa$word", "A": "1"}
    assert len(notes) == 1 and "word" not in notes[0]


@pytest.mark.parametrize("line", ["B='hush", "hush hush", 'B="a"hush', "=hush"])
def test_a_bad_line_is_named_but_not_quoted(line):
    with pytest.raises(ValueError, match="line 2 ") as error:
        variables.read_env(f"A=1\n{line}\n")

    assert "hush" not in str(error.value)


def test_variables_cannot_multiply_without_limit():
    with pytest.raises(ValueError, match="16 MiB"):
        variables.read_env("B=x$A\n" * 100, {"A": "a" * 1_000_000})
