#!/usr/bin/env python3
"""Take the pictures of the README and of docs/guide/learning.md, from a real cluster.

It starts a cluster of its own, does the guide's steps in headless Chromium, and rewrites
docs/pictures. It needs the extra `test`, and Chromium (apt install chromium).
"""

import contextlib
import re
import sys
from pathlib import Path

from playwright.sync_api import Locator, Page, expect

from podling.tools.harness.cluster import TestCluster
from podling.tools.harness.clusters import Clusters

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from tests.docs.guide_runner import File, steps  # noqa: E402
from tests.ui.browser import chromium, opened, shown  # noqa: E402

GUIDE = ROOT / "docs/guide/learning.md"
PICTURES = ROOT / "docs/pictures"
WIDTH, HEIGHT = 1280, 840


def take(page: Page, name: str) -> None:
    """Leave out the empty part of the page below the view."""
    page.mouse.move(0, 0)
    view = page.locator(".view").bounding_box()
    height = min(HEIGHT, view["y"] + view["height"])
    clip = {"x": 0, "y": 0, "width": WIDTH, "height": height}
    page.screenshot(path=PICTURES / f"{name}.png", clip=clip)
    print(f"wrote docs/pictures/{name}.png")


def press(page: Page, name: str) -> None:
    page.get_by_role("button", name=name).click()


def running(page: Page) -> Locator:
    return page.locator('[data-pod^="default/web-"][data-tone=good]')


def raft(page: Page, cluster: TestCluster) -> None:
    leaders, story = page.locator("[data-role=leader]"), page.locator(".story")
    expect(running(page)).to_have_count(3)
    expect(page.locator("[data-meter=Memory]").last).to_contain_text("MiB")
    first = leaders.get_attribute("data-replica")
    press(page, f"Cut {first}")
    expect(story).to_contain_text("won the election")
    expect(page.get_by_role("group", name=first)).to_have_attribute("data-role", "pre-candidate")
    expect(page.locator(".ring [data-message]").first).to_be_attached()
    take(page, "cut-leader")

    second = leaders.get_attribute("data-replica")
    press(page, f"Kill {second}")
    expect(page.locator("[data-quorum]")).to_have_attribute("data-quorum", "lost")
    take(page, "no-quorum")
    press(page, f"Heal {first}")
    press(page, f"Heal {second}")
    expect(page.locator("[data-role=follower]")).to_have_count(2)
    cluster.wait_for("deployment/web", "Available")


def control_loops(page: Page, link: str, cluster: TestCluster) -> None:
    page.goto(f"{link}#/timeline?ns=default")
    expect(page.get_by_text("Live", exact=True)).to_be_visible()
    cluster.kubectl("scale", "deployment/web", "--replicas=4")
    cluster.kubectl("rollout", "status", "deployment/web")
    page.get_by_role("list", name="Writes").get_by_text("kubectl scale").click()
    expect(page.get_by_role("list", name="Chain")).to_contain_text("EndpointSlice")
    take(page, "chain")

    cluster.kubectl("set", "resources", "deployment/web", "--requests=cpu=1000")
    page.goto(f"{link}#/workloads?namespace=default")
    expect(page.get_by_role("tree")).to_contain_text("No node can take it")
    page.get_by_role("treeitem", name=re.compile(r"^Deployment web\s")).click()
    expect(page.get_by_role("log")).to_contain_text("GET")
    take(page, "rollout")
    cluster.kubectl("rollout", "undo", "deployment/web")


def traffic(page: Page, link: str) -> None:
    page.goto(f"{link}#/traffic?search=default/web")
    expect(page.get_by_label("Endpoints").get_by_text("conn/s")).to_have_count(4)
    expect(page.locator(".sparkline polyline")).to_have_attribute(
        "points", re.compile(r"( \S+){30}")
    )
    take(page, "traffic")


def main() -> None:
    PICTURES.mkdir(exist_ok=True)
    with contextlib.closing(Clusters()) as clusters, chromium() as browser:
        cluster = clusters.shared(3, 3)
        cluster.apply(*(each.text for each in steps(GUIDE.read_text()) if isinstance(each, File)))
        viewport = {"width": WIDTH, "height": HEIGHT}
        with shown(cluster) as link, opened(browser, link, viewport=viewport) as page:
            raft(page, cluster)
            control_loops(page, link, cluster)
            traffic(page, link)


if __name__ == "__main__":
    main()
