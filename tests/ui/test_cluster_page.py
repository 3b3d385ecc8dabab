"""The view Cluster in a browser."""

import json
import re
import time

import pytest
from playwright.sync_api import expect

from podling.diagnosis.findings import Diagnosis, Finding, Subject
from podling.tools.ui.views.cluster import findings_picture
from tests.ui.browser import opened, overflowing_on_a_phone, serious_violations, shown

pytestmark = pytest.mark.e2e


def press(page, name):
    page.get_by_role("button", name=name).click()


def post(page, link, verb, target):
    """Return the status and the text with which the server answers the page's own request."""
    send = """async ([url, body]) => {
        const answer = await fetch(url, {method: "POST", body: JSON.stringify(body)});
        return [answer.status, await answer.text()];
    }"""
    return page.evaluate(send, [f"{link}action/{verb}", {"target": target}])


def create_web(cluster, replicas):
    flags = "--image=python", f"--replicas={replicas}"
    cluster.kubectl("create", "deployment", "web", *flags, "--", "sleep", "999")


def leader_of(page):
    leaders = page.locator("[data-role=leader]")
    expect(leaders).to_have_count(1)
    return leaders.get_attribute("data-replica")


@pytest.mark.ci
@pytest.mark.podling(fresh=True, replicas=3, nodes=0)
def test_a_killed_leader_is_replaced_and_a_lost_quorum_is_shown(browser, podling_cluster):
    with shown(podling_cluster) as link, opened(browser, link) as page:
        story, quorum = page.locator(".story"), page.locator("[data-quorum]")
        first = leader_of(page)
        expect(page.locator(".ring [data-message=heartbeat]").first).to_be_attached()
        press(page, f"Kill {first}")
        expect(page.get_by_role("group", name=first)).to_have_attribute("data-role", "killed")
        assert post(page, link, "kill", first) == [200, "{}"]
        second = leader_of(page)
        assert second != first
        expect(story).to_contain_text(f"{second} won the election of term")

        press(page, f"Pause {second}")
        expect(quorum).to_have_attribute("data-quorum", "lost")
        expect(page.get_by_role("alert")).to_contain_text("a write needs 2 of 3")
        expect(page.locator("[data-role=pre-candidate]")).to_have_count(1)

        press(page, f"Heal {second}")
        press(page, f"Heal {first}")
        expect(page.locator("[data-role=follower]")).to_have_count(2)
        expect(story).to_contain_text("The quorum is back")
        assert overflowing_on_a_phone(page) == []
        assert serious_violations(page) == []


@pytest.mark.release
@pytest.mark.podling(fresh=True, replicas=3, nodes=2)
def test_pods_move_off_a_killed_node_while_a_replica_is_cut_off(browser, podling_cluster):
    create_web(podling_cluster, 4)
    with shown(podling_cluster) as link, opened(browser, link, reduced_motion="reduce") as page:
        running = '[data-pod^="default/web-"][data-tone=good]'
        expect(page.locator(running)).to_have_count(4)
        expect(page.locator("[data-node=node-1] [data-meter=Memory]")).to_contain_text("MiB")
        expect(page.locator(".duties", has_text=re.compile("leads .*scheduler"))).to_have_count(1)
        press(page, "Cut replica-1")  # The page's watches are on the first replica.
        expect(page.locator("[data-link=cut]")).to_have_count(2)
        press(page, "Kill node-2")
        expect(page.locator("[data-node=node-2]")).to_contain_text("Not ready")
        expect(page.locator(f"[data-node=node-1] {running}")).to_have_count(4)
        assert serious_violations(page) == []
        press(page, "Heal node-2")
        press(page, "Heal replica-1")
        expect(page.locator("[data-link=cut]")).to_have_count(0)
        expect(page.locator(".story")).to_contain_text("node-2 is Ready")


@pytest.mark.release
@pytest.mark.podling(fresh=True, replicas=1, nodes=1)
def test_a_fault_from_before_the_page_has_its_own_time(browser, podling_cluster):
    podling_cluster.chaos.kill("node-1")
    [fault] = podling_cluster.chaos.list()
    options = {"timezone_id": "UTC", "locale": "en-US"}
    with shown(podling_cluster) as link, opened(browser, link, **options) as page:
        line = page.locator(".story li", has_text="node-1 was killed")
        expect(line).to_contain_text(time.strftime("%H:%M:%S", time.gmtime(fault.since)))


@pytest.mark.release
def test_only_members_are_targets_and_read_only_has_no_buttons_or_routes(browser, podling_cluster):
    with shown(podling_cluster) as link, opened(browser, link) as page:
        expect(page.get_by_role("button", name="Kill replica-1")).to_be_visible()
        for target in ("leader", "replica-1-store", "pod/x", "replica-9", ["replica-1"], None):
            status, text = post(page, link, "kill", target)
            assert (status, "must be one of: node-1, replica-1" in text) == (400, True)
    with shown(podling_cluster, "--read-only") as link, opened(browser, link) as page:
        assert leader_of(page) == "replica-1"
        expect(page.locator("[data-node=node-1]")).to_be_visible()
        expect(page.get_by_role("main").get_by_role("button")).to_have_text(["Freeze"])
        for verb in ("kill", "pause", "cut", "heal"):
            assert post(page, link, verb, "replica-1")[0] == 404
    assert podling_cluster.chaos.list() == ()


@pytest.mark.release
def test_a_user_without_rights_is_told_so(browser, podling_namespace):
    flags = "--kubeconfig", podling_namespace.kubeconfig_for("default")
    with shown(podling_namespace.cluster, *flags) as link, opened(browser, link) as page:
        expect(page.get_by_role("main")).to_contain_text("Only administrators may see Raft")
        expect(page.get_by_role("main")).to_contain_text("forbidden")
        expect(page.get_by_label("Nodes")).not_to_contain_text("Loading")
        page.get_by_role("link", name="Projects").click()
        for part in ("Releases", "Volumes"):
            expect(page.get_by_label(part)).to_contain_text(re.compile("Not checked: .*forbidden"))


@pytest.mark.release
@pytest.mark.podling(nodes=0, hollow_nodes=30)
def test_many_nodes_in_memory_have_a_map_and_no_raft(browser, podling_api):
    create_web(podling_api, 30)
    with shown(podling_api) as link, opened(browser, link) as page:
        expect(page.get_by_role("main")).to_contain_text("This cluster has no Raft to show")
        expect(page.locator("[data-tile]")).to_have_count(30)
        expect(page.locator(".totals")).to_contain_text("running")
        tile = page.locator('[data-tile]:not([data-pods="0"])').last
        name = tile.get_attribute("data-tile")
        page.locator(f'[data-tile="{name}"]').click()
        expect(page.locator('[data-node]:not([data-node=""])')).to_have_count(1)
        expect(page.locator(f'[data-node="{name}"] [data-pod]').first).to_be_visible()
        expect(page.get_by_role("main").get_by_role("button")).to_have_count(0)
        assert serious_violations(page) == []


@pytest.mark.release
def test_a_new_finding_waits_while_the_pointer_is_near_the_buttons(browser, podling_cluster):
    finding = Finding("crash", Subject("Deployment", "shop", "web"), "It crashes.", "Mend it.")
    sockets, size = [], {"width": 1280, "height": 800}
    with shown(podling_cluster) as link, opened(browser, "about:blank", viewport=size) as page:
        page.route_web_socket("**/feed/findings*", lambda socket: sockets.append(socket))
        page.goto(link)
        leader_of(page)
        kill = page.get_by_role("button", name="Kill replica-1")
        before = kill.bounding_box()
        page.mouse.move(before["x"] - 5, before["y"] + 5)
        sockets[0].send(json.dumps({"data": findings_picture.of(Diagnosis((finding,)))}))
        expect(page.locator(".headline")).to_contain_text("1 problem")
        assert (kill.bounding_box(), page.evaluate("scrollY")) == (before, 0)
        page.locator(".headline").hover()
        expect(page.get_by_label("Findings")).to_contain_text("It crashes.")


@pytest.mark.release
@pytest.mark.podling(fresh=True, replicas=1, nodes=1)
def test_the_headline_is_red_when_every_node_is_killed(browser, podling_cluster):
    create_web(podling_cluster, 1)
    podling_cluster.wait_for("deployment/web", "Available", timeout=90)
    with shown(podling_cluster) as link, opened(browser, link) as page:
        headline = page.locator(".headline")
        expect(headline).to_have_attribute("data-tone", "good")
        press(page, "Kill node-1")
        expect(page.locator("[data-node=node-1]")).to_contain_text("Killed")
        expect(headline).to_contain_text("1 down")
        expect(headline).to_have_attribute("data-tone", "bad")
