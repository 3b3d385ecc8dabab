"""The frame around the views."""

import json
import re
import socket
import subprocess

import pytest
from playwright.sync_api import expect

from tests.e2e.shell import PODLING
from tests.ui.browser import opened, serious_violations, shown

pytestmark = pytest.mark.e2e


@pytest.mark.ci
def test_every_view_is_reached_by_keyboard_and_accessible_while_empty(browser, podling_api):
    with shown(podling_api) as link, opened(browser, link) as page:
        for title in ("Projects", "Workloads", "Timeline", "Traffic", "Cluster"):
            page.get_by_role("navigation").get_by_role("link", name=title).press("Enter")
            expect(page).to_have_title(f"{title} · Podling")
        page.get_by_role("button", name="Skip to content").focus()
        page.get_by_role("link", name="Projects").click()
        expect(page.get_by_role("main")).to_contain_text(
            re.compile("Nothing is deployed.*No volumes")
        )
        page.get_by_role("button", name="Dark").press("Enter")
        expect(page.locator("html")).to_have_attribute("data-theme", "dark")
        assert serious_violations(page) == []


@pytest.mark.release
def test_the_terminal_stays_quiet_while_the_cluster_is_down(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as broken:
        cluster = {"server": f"http://127.0.0.1:{broken.getsockname()[1]}"}
        config = {
            "current-context": "down",
            "contexts": [{"name": "down", "context": {"cluster": "down", "user": "down"}}],
            "clusters": [{"name": "down", "cluster": cluster}],
            "users": [{"name": "down", "user": {}}],
        }
        (tmp_path / "config").write_text(json.dumps(config))
        place = ["--dir", tmp_path, "--kubeconfig", tmp_path / "config"]
        broken.settimeout(60)
        with subprocess.Popen(
            [PODLING, "ui", "--no-browser", *place], stderr=subprocess.PIPE
        ) as ui:
            try:
                for _ in range(40):
                    broken.accept()[0].close()
            finally:
                ui.terminate()
            assert ui.stderr.read() == b""
