"""A channel outlives the token with which it began."""

import json

from podling.connect.kubeconfigs import Token
from podling.connect.pods import TokenFile
from tests.kube.client.kubeconfigs import parse, plugin


def test_a_pods_token_follows_its_file_and_outlasts_a_gap(tmp_path):
    file = tmp_path / "token"
    file.write_text("first\n")
    token = TokenFile(file)
    assert token() == "first"
    file.write_text("second")
    assert token() == "second"
    file.unlink()
    assert token() == "second"


def test_a_plugin_runs_again_only_when_its_token_has_expired(tmp_path):
    def issue(**status):
        (tmp_path / "answer").write_text(json.dumps({"status": status}))

    issue(token="first", expirationTimestamp="1970-01-01T00:01:00Z")
    now = 59
    token = Token(parse({}, plugin(f"cat {tmp_path}/answer")), lambda: now)
    issue(token="second")
    assert token() == "first"
    now = 60
    assert token() == "second"
    issue(token="third")
    assert token() == "second"
