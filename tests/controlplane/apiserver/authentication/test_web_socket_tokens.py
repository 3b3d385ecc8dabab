"""A token that a browser sends as a subprotocol."""

import pytest

from podling.controlplane.apiserver.authentication import web_socket_tokens
from podling.kube.objects import errors

BEARER = "base64url.bearer.authorization.k8s.io."


@pytest.mark.parametrize(("encoded", "token"), [("YQ", "a"), ("YWI", "ab"), ("Pz8_", "???")])
def test_the_token_is_taken_out_of_the_subprotocols(encoded, token):
    assert web_socket_tokens.split(f"v5, {BEARER}{encoded},v4") == (token, "v5, v4")


def test_subprotocols_without_a_token_stay_as_they_are():
    assert web_socket_tokens.split("v5,v4") == ("", "v5,v4")


@pytest.mark.parametrize(
    "rest", ["YQ", f"YQ, {BEARER}Yg, v5", "YQ==, v5", "YWJj!!!!, v5", "_w, v5"]
)
def test_a_token_that_is_alone_repeated_or_malformed_is_refused(rest):
    with pytest.raises(errors.Unauthorized):
        web_socket_tokens.split(BEARER + rest)
