"""What may follow docs/guide/go-live.md, beyond the story that `test_stories.py` tells."""

import shutil

import pytest

from tests.machines.lan import ROOTLESS, until
from tests.machines.stories import go_live
from tests.machines.stories.go_live import DEPLOY, DOMAIN, FIRST_PAGE
from tests.waiting import eventually

pytestmark = [
    pytest.mark.release,
    pytest.mark.skipif(not shutil.which("restic"), reason="restic is not installed"),
    pytest.mark.parametrize("lan", [ROOTLESS], indirect=True),
]


def test_a_certificate_is_ordered_once_and_a_domain_without_an_address_is_an_alert(lan):
    with go_live.prepared(lan) as story:
        story.follow_the_guide()
        laptop, authority, inbox = story.laptop, story.authority, story.inbox

        laptop(f"{DEPLOY} --down")
        assert f"web: https://{DOMAIN}\n" in laptop(DEPLOY)
        assert authority.orders() == 1

        warned = laptop(f"{DEPLOY} --domain {DOMAIN} --domain www.example.com")
        assert "www.example.com has no IPv4 address" in warned
        assert "https://www.example.com (once it has its certificate)" in warned
        alert = "+acme-certificate:domain.www.example.com"
        eventually(lambda: alert in inbox.told(), 240, lambda: str(inbox.told()))
        authority.point("www.example.com", story.vm1.address)
        until(laptop, "curl -fsS https://www.example.com", FIRST_PAGE)
        assert authority.orders() == 2
