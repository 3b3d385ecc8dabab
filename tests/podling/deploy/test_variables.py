"""Parsing `.env` files, and interpolating variables in the values of a compose file."""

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
def test_variables_are_interpolated_with_compose_s_default_and_alternative_forms(text, value):
    assert variables.interpolate(text, KNOWN, lambda name, _: f"<{name}>") == value


@pytest.mark.parametrize("text", ["${A", "${}", "${A/b}", "${B?why}", "${B:-" * 999 + "}" * 999])
def test_a_malformed_or_unset_required_variable_is_refused(text):
    with pytest.raises(ValueError, match=r"variable|closed"):
        variables.interpolate(text, KNOWN, lambda *_: "")


def test_the_env_file_of_a_procfile_is_read_without_interpolation():
    text = '# no\nexport A=a$b$$(c)#d # no\n\nB=\'x\n\\n\'\nC="\\"\\n\\d" # no\nD=\nE'

    assert variables.read_env(text) == {"A": "a$b$$(c)#d", "B": "x\n\\n", "C": '"\n\\d', "D": ""}


def test_a_compose_env_file_interpolates_known_variables_outside_single_quotes():
    notes: list[str] = []

    found = variables.read_env("B=$A\nC=\"${B}\\$A\"\nD='$A'\nE=pa$word\nA", KNOWN, notes.append)

    assert found == {"B": "1", "C": "1$A", "D": "$A", "E": "pa$word", "A": "1"}
    assert len(notes) == 1 and "word" not in notes[0]


@pytest.mark.parametrize("line", ["B='hush", "hush hush", 'B="a"hush', "=hush"])
def test_the_error_for_a_bad_env_file_line_has_its_number_but_not_its_content(line):
    with pytest.raises(ValueError, match="line 2 ") as error:
        variables.read_env(f"A=1\n{line}\n")

    assert "hush" not in str(error.value)


def test_an_env_file_that_expands_beyond_16_mib_is_refused():
    with pytest.raises(ValueError, match="16 MiB"):
        variables.read_env("B=x$A\n" * 100, {"A": "a" * 1_000_000})
