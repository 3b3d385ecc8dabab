"""The views at the width of a phone. The tests of Raft, traffic and drills check those too."""

import pytest
from playwright.sync_api import expect

from tests.e2e.web_pods import web
from tests.ui.browser import PHONE, opened, overflowing_on_a_phone, shown

pytestmark = pytest.mark.e2e

LONG = "inventory-reservation-and-fulfillment-service"


@pytest.mark.ci
def test_no_view_overflows_and_what_is_tapped_comes_into_sight(browser, podling_api):
    podling_api.pods.run(logs=f"{'word' * 30}\n")
    podling_api.apply(*web(), *web(LONG, 9))
    podling_api.wait_for(f"deployment/{LONG}", "Available")
    with shown(podling_api) as link, opened(browser, link, viewport=PHONE) as page:

        def check(selector, text):
            expect(page.locator(selector).filter(has_text=text).first).to_be_visible()
            assert overflowing_on_a_phone(page) == []

        check("[data-pod]", "web-")
        page.get_by_role("link", name="Projects").click()
        check(".empty", "Nothing is deployed")
        page.get_by_role("link", name="Traffic").click()
        check(".end", f"{LONG}-")
        page.get_by_role("link", name="Workloads").click()
        check(".row", f"{LONG}-")
        page.get_by_role("treeitem").last.click()
        expect(page.get_by_role("button", name="Close")).to_be_in_viewport()
        check("[role=log]", "word")
        for tab, text in (("Events", "Scheduled"), ("YAML", "containers")):
            page.get_by_role("tab", name=tab).click()
            check("[role=tabpanel]", text)
        page.get_by_role("link", name="Timeline").click()
        page.locator(".writes a", has_text=f"Pod {LONG}").first.click()
        expect(page.get_by_label("Selected write").locator("h2")).to_be_in_viewport()
        check(".chain", LONG)
