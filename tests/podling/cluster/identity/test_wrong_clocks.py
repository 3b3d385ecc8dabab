"""What is signed while the clock is far ahead stays valid when the clock is corrected."""

import pytest

from podling.cluster.identity.certificates import Authority, Subject

NOW = 1_800_000_000
YEAR = 365 * 24 * 3600


@pytest.mark.parametrize("years", [2, 30])
@pytest.mark.parametrize("is_derived", [False, True])
def test_the_authority_and_its_certificates_survive_a_jump_ahead(tmp_path, years, is_derived):
    now = NOW
    authority = Authority.create("ca", lambda: now)
    now += years * YEAR
    if is_derived:
        authority = Authority.of_secret("ca", b"secret", lambda: now)
    authority.renew_unless_valid(tmp_path / "ca.crt")
    issued = Subject("a"), tmp_path / "a.crt", tmp_path / "a.key"
    authority.issue(*issued)
    now = NOW
    assert authority.renew_unless_valid(tmp_path / "ca.crt") == ""
    assert authority.issue_unless_good(*issued) == ""
