"""The page of `podling ui` on several machines: a project, its volume, and a lost machine."""

import json
import re
import shlex

import pytest
from playwright.sync_api import expect

from tests.ui.browser import chromium, opened, overflowing_on_a_phone, serious_violations

pytestmark = [pytest.mark.release, pytest.mark.timeout(900)]

COMPOSE = """services:
  db:
    image: busybox
    command: sh -c 'echo order >/data/orders; exec sleep 9999'
    volumes: [data:/data]
volumes: {data: }
"""


def test_a_release_its_copy_and_the_loss_of_its_machine_are_shown(lan):
    first, second = lan.cluster("node", options="--timings local")
    first(f"mkdir shop; printf %s {shlex.quote(COMPOSE)} >shop/compose.yaml")
    first("podling kubectl cordon node-vm1; podling deploy shop; podling kubectl uncordon node-vm1")
    [volume] = json.loads(first("podling volume list -o json"))["volumes"]
    assert volume["machine"] == second.name

    def watch(link):
        with chromium() as browser, opened(browser, link + "#/projects") as page:
            releases, volumes = page.get_by_label("Releases"), page.get_by_label("Volumes")
            expect(releases).to_contain_text("shop1 of 1 services readyRelease 1")
            copy = volumes.locator("li .tone-good")
            expect(copy).to_have_text(re.compile(r"Copy: on vm1, \w+ old"), timeout=180_000)
            expect(volumes).to_contain_text("The data survives the loss of any machine")
            page.get_by_role("link", name="Cluster", exact=True).click()
            headline = page.locator(".headline")
            expect(headline).to_have_attribute("data-tone", "good")

            second.power_off()
            expect(headline).to_have_attribute("data-tone", "bad")
            page.get_by_role("link", name="Projects").click()
            expect(volumes).to_contain_text("cannot be mounted, because vm2 is down")
            expect(volumes.get_by_role("alert")).to_contain_text("Not all data would survive")
            expect(releases).to_contain_text("0 of 1 services ready")
            page.get_by_label("Logs of shop").click()
            expect(page.get_by_role("log").locator(".note")).to_contain_text("node-vm2")
            assert overflowing_on_a_phone(page) == []
            assert serious_violations(page) == []

    first("podling kubeconfig --project shop --user ann --read-only >ann.yaml")
    with first.started("podling ui --no-browser") as ui:
        # The page is served only to its own machine, so the browser is started in that network.
        first.call(watch, ui.stdout.readline().split()[-1])

    status = json.loads(first("podling project status shop --kubeconfig ann.yaml -o json"))
    [volume] = status["volumes"]
    assert (volume["place"], status["nodes_down"]) == ("vm2", ["node-vm2"])
    assert volume["copy"].startswith("on vm1")
    assert "vm2 is down" in volume["notes"][0]
    assert "volumes need attention: data" in status["problems"]
