"""The frame around the views."""

import pytest
from playwright.sync_api import expect

from tests.ui.browser import opened, serious_violations, shown

pytestmark = pytest.mark.e2e


def test_every_view_is_reached_by_keyboard_and_accessible_while_empty(browser, podling_api):
    with shown(podling_api) as link, opened(browser, link) as page:
        for title in ("Workloads", "Timeline", "Traffic", "Cluster"):
            page.get_by_role("navigation").get_by_role("link", name=title).press("Enter")
            expect(page).to_have_title(f"{title} · Podling")
        page.get_by_role("button", name="Dark").press("Enter")
        expect(page.locator("html")).to_have_attribute("data-theme", "dark")
        assert serious_violations(page) == []
