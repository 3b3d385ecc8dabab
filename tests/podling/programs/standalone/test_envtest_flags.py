"""Which flags of kube-apiserver the stand-in for envtest honors, warns about and refuses."""

import pytest

from podling.cluster.config.flag_values import SettingsError
from podling.programs.standalone.envtest import flags

KNOWN, SWITCHES = ("api-audiences", "event-ttl", "bootstrap"), ("bootstrap",)


def test_lists_are_joined_and_switches_lose_their_value():
    words = ["--api-audiences=a", "--event-ttl", "1h", "--api-audiences=b", "--bootstrap=true"]
    honored = flags.sort(words, KNOWN, SWITCHES).honored
    assert honored == ["--api-audiences=a,b", "--event-ttl=1h", "--bootstrap"]
    assert flags.sort(["--bootstrap=false"], KNOWN, SWITCHES).honored == []


def test_what_podling_does_anyway_needs_no_warning():
    words = ["--authorization-mode=Node", "--authorization-mode=RBAC", "--allow-privileged"]
    found = flags.sort([*words, "--endpoint-reconciler-type=none"], KNOWN, SWITCHES)
    assert found == flags.Sorted(advertises=False)


@pytest.mark.parametrize(
    "flag",
    [
        "--allow-privileged=false",
        "--authentication-config=a.yaml",
        "--authentication-token-webhook-config-file=a",
        "--authorization-mode=AlwaysAllow",
        "--cors-allowed-origins=.*",
        "--insecure-port=8080",
        "--service-account-lookup=false",
        "--tls-min-version=VersionTLS13",
    ],
)
def test_flags_that_concern_security_are_refused(flag):
    with pytest.raises(SettingsError, match=f"{flag.partition('=')[0]}, which concerns security"):
        flags.sort([flag], KNOWN, SWITCHES)


def test_a_variable_must_be_true_or_false():
    assert flags.mode({flags.GC: "1", flags.CONTROLLERS: "False"}) == "gc"
    with pytest.raises(SettingsError, match="must be true or false"):
        flags.mode({flags.CONTROLLERS: "deployment"})
