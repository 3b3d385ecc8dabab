"""What each view says with a quorum, and that none claims anything without one."""

import pytest
from playwright.sync_api import expect

from tests.ui.browser import opened, serious_violations, shown

pytestmark = [pytest.mark.release, pytest.mark.e2e]

PROJECTOR = {"width": 1280, "height": 720}


@pytest.mark.podling(fresh=True, replicas=3, nodes=1, timings="machines")
def test_every_view_says_only_what_is_known(browser, podling_cluster):
    cluster = podling_cluster
    cluster.kubectl("create", "deployment", "db", "--image=busybox", "--", "sleep", "1000")
    cluster.kubectl("expose", "deployment", "db", "--port=5432", "--cluster-ip=None")
    cluster.wait_for("pod/etcd-replica-3", namespace="kube-system", timeout=90)
    with shown(cluster) as link, opened(browser, link, viewport=PROJECTOR) as page:
        expect(page.locator("[data-role=leader]")).to_be_visible()
        cluster.kubectl("create", "secret", "generic", "mine", "--from-literal=key=hunter2")
        page.get_by_label("Find a write").fill("default/mine")
        written = page.get_by_role("list", name="Latest writes").locator("[data-state=committed]")
        expect(written).to_contain_text("secrets/default/mine")
        assert serious_violations(page) == []
        page.get_by_role("button", name="Large text").click()
        expect(page.locator("[data-pod]")).to_be_in_viewport(ratio=1)

        page.goto(f"{link}#/workloads")
        expect(page.locator(".totals strong")).to_have_text("1 pod")
        expect(page.get_by_role("tree")).not_to_contain_text("kube-apiserver")
        page.goto(f"{link}#/traffic")
        hub = page.get_by_label("Service default/db").locator(".hub")
        expect(hub).to_contain_text("headless, port 5432")
        expect(hub).to_contain_text("not measured")

        banner = page.get_by_text("No replica is ready")
        expect(banner).to_be_hidden()
        cluster.chaos.kill("replica-1")
        cluster.chaos.kill("replica-2")
        page.goto(f"{link}#/workloads")
        expect(banner).to_be_visible()

    with shown(cluster) as link, opened(browser, f"{link}#/traffic") as page:
        expect(page.get_by_text("Waiting for the cluster")).to_be_visible()
        expect(page.get_by_text("no real node")).to_be_hidden()
        expect(page.get_by_text("No replica is ready")).to_be_visible()
