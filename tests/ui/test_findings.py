"""The findings on the first page."""

import json

import pytest
from playwright.sync_api import expect

from podling.diagnosis.findings import Diagnosis, Finding, Subject
from podling.tools.ui.views.cluster import findings_picture
from tests.e2e.web_pods import web
from tests.ui.browser import opened, overflowing_on_a_phone, serious_violations, shown
from tests.waiting import wait_for

pytestmark = pytest.mark.e2e

MARKUP = "<img src=x><script>window.ran = true</script>"
PASTE = "navigator.clipboard.readText()"


@pytest.mark.ci
def test_a_crash_is_shown_with_its_log_as_text_until_it_is_removed(browser, podling_api):
    podling_api.pods.fail(logs=f"Error: {MARKUP}\n" + "    at main (/app/index.js:1:1)\n" * 9)
    podling_api.apply(web()[0])
    podling_api.clock.advance("5m")
    clipboard = ["clipboard-read", "clipboard-write"]
    with shown(podling_api) as link, opened(browser, link, permissions=clipboard) as page:
        headline, findings = page.locator(".headline"), page.get_by_label("Findings")
        expect(findings.locator(".evidence")).to_contain_text(MARKUP)
        expect(headline).to_have_attribute("data-tone", "bad")
        assert page.evaluate("[window.ran, document.images.length]") == [None, 0]
        findings.get_by_role("button", name="Copy").click()
        copied = wait_for(lambda: page.evaluate(PASTE), 30, lambda: "the command to be copied")
        assert copied.startswith("podling ") and " kubectl -n default logs " in copied
        assert overflowing_on_a_phone(page) == []
        findings.get_by_role("link", name="Deployment web").click()
        expect(page.get_by_role("complementary")).to_contain_text("0 of 1 ready")
        podling_api.delete("deployment/web")
        page.go_back()
        expect(headline).to_have_attribute("data-tone", "good")
        expect(findings).to_have_count(0)


@pytest.mark.ci
def test_the_first_findings_are_shown_and_then_all(browser, podling_api):
    remedy = f"Try {MARKUP}: podling {MARKUP}"
    found = tuple(
        Finding("crash", Subject("Shop", "shop", f"{n}{MARKUP}"), MARKUP, remedy, ("x" * 200,))
        for n in range(5)
    )
    picture = findings_picture.of(Diagnosis(found, (f"not checked: {MARKUP}: no reason",)))
    with shown(podling_api) as link, opened(browser, "about:blank") as page:
        page.route_web_socket(
            "**/feed/findings*", lambda socket: socket.send(json.dumps({"data": picture}))
        )
        page.goto(link)
        findings = page.get_by_label("Findings")
        expect(findings.get_by_role("listitem")).to_have_count(3)
        findings.get_by_role("button", name="Show all 5 findings").click()
        expect(findings.get_by_role("listitem")).to_have_count(5)
        expect(findings).to_contain_text(f"Not checked: {MARKUP}")
        assert page.evaluate("[window.ran, document.images.length]") == [None, 0]
        assert overflowing_on_a_phone(page) == []
        assert serious_violations(page) == []
