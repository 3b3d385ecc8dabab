"""What the status says about the certificate of a domain."""

import base64

import pytest

from podling.deploy import domains
from podling.deploy.live import Live
from podling.deploy.model import Domain, Tls
from podling.deploy.status import certificates
from podling.kube import kinds
from tests.proxy.certificates import self_signed

NOW, DAY, NAME = 1_800_000_000, 86400, "shop.example.com"


def described(tls, host="", days_left=60):
    rule = {"http": {"paths": [{"backend": {"service": {"name": "web"}}}]}}
    listed = {kinds.INGRESS: [domains.ingress("shop", Domain(NAME, "web", tls), rule)]}
    if host:
        made = self_signed(host, since=NOW - 80 * DAY, until=NOW + days_left * DAY)
        data = {"tls.crt": base64.b64encode(made.chain), "tls.key": base64.b64encode(made.key)}
        listed[kinds.SECRET] = [{"metadata": {"name": "tls"}, "data": data}]
    [found] = certificates.of(Live("shop", listed), NOW)
    return found


def test_a_good_certificate_has_its_issuer_and_its_end():
    found = described(Tls("tls"), NAME)
    assert found.issuer
    assert (found.service, found.expires, found.note) == ("web", "2027-03-16T08:00:00Z", "")


@pytest.mark.parametrize(
    ("tls", "host", "days_left", "note"),
    [
        (None, "", 0, "left to the proxy"),
        (Tls("tls"), "", 0, "does not exist"),
        (Tls("tls", is_acme=True), "", 0, "no certificate yet"),
        (Tls("tls"), NAME, 3, "expires soon"),
        (Tls("tls"), NAME, -1, "has expired"),
        (Tls("tls"), "blog.example.com", 60, "not valid for this name"),
    ],
)
def test_any_other_state_has_its_reason(tls, host, days_left, note):
    found = described(tls, host, days_left)
    assert note in found.note
    assert found.is_problem == bool(tls)
