import pytest

from podling.controlplane.apiserver.encryption import configuration
from tests.controlplane.apiserver.encryption.files import IDENTITY, entry, kms, static, text

GCM = static("aesgcm")
SHORT = "c2hvcnQtc2VjcmV0"


def test_a_resource_gets_the_providers_of_its_name_or_else_of_a_wildcard():
    parsed = configuration.parse(
        text(
            entry(IDENTITY, resources=["events"]),
            entry(static("aescbc"), resources=["*.apps"]),
            entry(GCM, resources=["*."]),
        )
    )
    found = {
        name: parsed.providers(name)[0].type
        for name in ("events", "deployments.apps", "pods", "jobs.batch")
    }
    assert found == {
        "events": "identity",
        "deployments.apps": "aescbc",
        "pods": "aesgcm",
        "jobs.batch": "identity",
    }


def test_what_is_written_reads_the_same_and_shows_no_key():
    parsed = configuration.parse(text(entry(GCM, kms("unix:///a"), IDENTITY)))
    assert configuration.parse(configuration.dump(parsed)) == parsed
    assert "secret=" not in repr(parsed)


@pytest.mark.parametrize(
    ("content", "error"),
    [
        ("", "Expected `object`"),
        (text(), "at least one entry"),
        (text(entry()), "one provider"),
        (text(entry({})), "exactly one of"),
        (text(entry(GCM | IDENTITY)), "exactly one of"),
        (text(entry({"aesgcm": {"keys": []}})), "at least one key"),
        (text(entry({"aesgcm": {"keys": [{"name": "a", "secret": SHORT}]}})), "16 or 24 or 32"),
        (text(entry({"secretbox": {"keys": [{"name": "a", "secret": SHORT + "!"}]}})), "base64"),
        (text(entry(kms("unix:///a", apiVersion="v1"))), "apiVersion: v2"),
        (text(entry(kms("tcp://a"))), "unix:///PATH"),
        (text(entry(kms("unix:///a", timeout="soon"))), "soon"),
        (text(entry(GCM, resources=["Secrets"])), "is not a resource"),
        (text(entry(GCM, resources=["*.*"]), entry(GCM)), "masked"),
    ],
)
def test_a_mistake_is_named_without_the_key(content, error):
    with pytest.raises(ValueError, match=error) as caught:
        configuration.parse(content)
    assert SHORT not in str(caught.value)


def test_a_key_may_be_a_block_scalar():
    parsed = configuration.parse("""
    apiVersion: apiserver.config.k8s.io/v1
    kind: EncryptionConfiguration
    resources:
    - resources: [secrets]
      providers:
      - aesgcm:
          keys:
          - name: one
            secret: |
              MDEyMzQ1Njc4
              OWFiY2RlZg==
    """)
    assert parsed.providers("secrets")[0].keys[0].secret == b"0123456789abcdef"
