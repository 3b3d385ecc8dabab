import pytest

from podling.kube.custom import patterns


@pytest.mark.ci
def test_a_pattern_may_repeat_a_unicode_class() -> None:
    """As those for host names do; it makes too large a program for a set of patterns."""
    matches = patterns.matcher(r"^\pL{1,200}$")
    assert matches("Köln")
    assert not matches("K0ln")


@pytest.mark.ci
def test_a_pattern_that_is_too_large_is_refused_as_any_bad_one() -> None:
    with pytest.raises(patterns.PatternError, match="expression too large"):
        patterns.matcher(r"^\pL{1,1000}$")
