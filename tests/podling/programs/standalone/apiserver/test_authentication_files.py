"""From flags about callers to the API server's configuration, with the files that they name."""

from pathlib import Path
from typing import Any

import pytest

from podling.cluster.config.flag_values import SettingsError
from podling.cluster.identity.certificates import CredentialsError
from podling.programs.standalone.apiserver import authentication_files
from podling.programs.standalone.apiserver.authentication_flags import ISSUER, AuthenticationFlags


def test_without_flags_a_key_is_made_and_kept(tmp_path: Path) -> None:
    made = authentication_files.read(AuthenticationFlags(), tmp_path / "pki")
    assert made.service_accounts is not None
    assert made.service_accounts.issuers == (ISSUER,)
    assert (tmp_path / "pki/sa.key").read_bytes() == made.service_accounts.signing_key
    assert authentication_files.read(AuthenticationFlags(), tmp_path / "pki") == made
    (tmp_path / "pki/sa.key").write_text("")
    with pytest.raises(CredentialsError, match="copy it from another API server"):
        authentication_files.read(AuthenticationFlags(), tmp_path / "pki")


def test_files_are_read(tmp_path: Path) -> None:
    (tmp_path / "tokens").write_text("secret,jane,42")
    flags = AuthenticationFlags(
        token_auth_file=str(tmp_path / "tokens"),
        oidc_issuer_url="https://login.example",
        oidc_client_id="podling",
        oidc_required_claim=["org=x"],
    )
    flags.check()
    made = authentication_files.read(flags, tmp_path)
    assert [user.name for user in made.static_tokens.values()] == ["jane"]
    assert made.oidc.required_claims == {"org": "x"}


@pytest.mark.parametrize(
    ("flags", "words"),
    [
        ({"token_auth_file": "missing"}, "--token-auth-file: .*No such file"),
        ({"token_auth_file": "odd"}, "odd: line 1 must have at least 3 columns"),
        ({"service_account_signing_key_file": "odd"}, "a service account key cannot be used"),
        ({"service_account_key_file": ["odd"]}, "a service account key cannot be used"),
    ],
)
def test_files_that_cannot_be_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, flags: dict[str, Any], words: str
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("odd").write_text("x")
    with pytest.raises((CredentialsError, SettingsError), match=words):
        authentication_files.read(AuthenticationFlags(**flags), tmp_path)


@pytest.mark.parametrize(
    ("flags", "words"),
    [
        ({"oidc_issuer_url": "https://x"}, "must be given together"),
        ({"oidc_issuer_url": "http://x", "oidc_client_id": "y"}, "is not an https URL"),
        ({"oidc_groups_claim": "groups"}, "must be given together"),
        ({"oidc_signing_algs": "RS256,none"}, '"none" is none of ES256, '),
        ({"oidc_ca_file": "/dev/null"}, "--oidc-ca-file: /dev/null: "),
        ({"oidc_ca_file": "/missing"}, "--oidc-ca-file: /missing: No such file"),
        ({"oidc_required_claim": ["x"]}, "key=value"),
        ({"service_account_jwks_uri": "http://x"}, "is not an https URL"),
        ({"service_account_max_token_expiration": "30m"}, "between 1 hour"),
        ({"service_account_issuer": [":x"]}, "is not a URL"),
    ],
)
def test_flags_that_contradict_themselves(flags: dict[str, Any], words: str) -> None:
    with pytest.raises(SettingsError, match=words):
        AuthenticationFlags(**flags).check()
