"""The view Timeline, in Chromium."""

import json
import re
import subprocess

import pytest
from playwright.sync_api import expect

from tests.e2e.shell import PODLING
from tests.ui.browser import opened, serious_violations, shown

pytestmark = pytest.mark.e2e

MARKUP = "</script><!--<script>document.title = 'broken'</script><img src=x onerror=alert(1)>"
PASSWORDS = {"hunter2hunter": "aHVudGVyMmh1bnRlc", "swordfish1234": "c3dvcmRmaXNoMTIzN"}
"""Two values, each with the beginning of its base64."""
WEB = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "web"},
    "spec": {
        "replicas": 0,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {"containers": [{"name": "web", "image": "nginx"}]},
        },
    },
}
SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "web"},
    "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]},
}


def put(cluster, kind, name, **content):
    cluster.apply({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **content})


def writes(page, text=""):
    return page.get_by_role("list", name="Writes").get_by_role("link").filter(has_text=text)


def steps(page, text):
    chain = page.get_by_role("list", name="Chain")
    return chain.get_by_role("listitem").filter(has_text=re.compile(text))


@pytest.mark.ci
def test_scaling_a_deployment_leads_to_pods_bindings_and_endpoints(browser, podling_api):
    podling_api.apply(WEB)
    podling_api.apply(SERVICE)
    with shown(podling_api) as link, opened(browser, f"{link}#/timeline?ns=default") as page:
        expect(page.get_by_text("Live", exact=True)).to_be_visible()
        podling_api.kubectl("scale", "deployment/web", "--replicas=2")
        writes(page, "kubectl scale").click()
        expect(page.locator(".difference ins").last).to_have_text("+   replicas: 2")
        expect(steps(page, "ReplicaSet.*deployment controller: spec.replicas")).to_have_class(
            "recorded effect"
        )
        for text in ("Pod.*replicaset controller: created", "Pod.*kube-scheduler: bound to"):
            expect(steps(page, text)).to_have_class(["recorded effect"] * 2)
        expect(steps(page, "Pod.*inferred.*Running").first).to_be_visible()
        steps(page, "EndpointSlice").last.get_by_role("link").click()
        for cause in ("Deployment.*kubectl scale", "Pod.*bound to"):
            expect(steps(page, cause)).to_have_count(1)
        assert serious_violations(page) == []


@pytest.mark.ci_root
def test_markup_stays_text_and_secrets_stay_hidden_also_in_the_export(
    browser, podling_api, tmp_path
):
    put(podling_api, "ConfigMap", "page", data={"index": MARKUP})
    for password in PASSWORDS:
        put(podling_api, "Secret", "login", stringData={"password": password, "user": "ada"})

    def check(page):
        writes(page, "ConfigMap page").click()
        expect(page.locator(".difference")).to_contain_text(MARKUP)
        writes(page, "data.password").click()
        expect(page.locator(".difference ins")).to_have_text(["+   password: (hidden, changed)"])
        expect(page).to_have_title("Timeline · Podling")
        assert page.locator("main script, main img").count() == 0
        assert serious_violations(page) == []

    received, saved = [], tmp_path / "saved.html"
    with shown(podling_api) as link, opened(browser, link) as page:
        page.on("websocket", lambda socket: socket.on("framereceived", received.append))
        page.on("response", lambda response: received.append(response.text()))
        page.goto(f"{link}#/timeline?ns=default")
        check(page)
        with page.expect_download() as download:
            page.get_by_role("button", name="Export").click()
        download.value.save_as(saved)

    file = tmp_path / "timeline.html"
    place = ["--dir", podling_api.directory, "--kubeconfig", podling_api.kubeconfig]
    subprocess.run([PODLING, "ui", *place, "--export", file], check=True)
    assert file.stat().st_mode & 0o777 == 0o600
    for each in (file, saved):
        with opened(browser, f"{each.as_uri()}#/timeline?ns=default", offline=True) as page:
            check(page)
    for text in ("".join(received), file.read_text(), saved.read_text()):
        assert "(hidden, changed)" in text
        assert [each for each in (*PASSWORDS, *PASSWORDS.values()) if each in text] == []


@pytest.mark.release
def test_a_loop_of_creations_and_deletions_stands_out(browser, podling_api):
    maps = "/api/v1/namespaces/default/configmaps"
    with shown(podling_api) as link, opened(browser, f"{link}#/timeline") as page:
        for _ in range(8):
            made = podling_api.api.request("POST", maps, {"metadata": {"generateName": "loop-"}})
            podling_api.api.request("DELETE", f"{maps}/{made['metadata']['name']}")
        page.locator(".busy").get_by_role("link", name="ConfigMap loop-*").click()
        expect(writes(page, "keeps changing")).to_have_count(16)


@pytest.mark.release
def test_a_busy_object_stands_out_and_the_slider_shows_its_past(browser, podling_api):
    with shown(podling_api) as link, opened(browser, f"{link}#/timeline") as page:
        for number in range(30):
            put(podling_api, "ConfigMap", "counter", data={"count": f"n{number}"})
        page.locator(".busy").get_by_role("link", name="ConfigMap counter").click()
        expect(writes(page, "keeps changing")).to_have_count(30)
        page.get_by_role("button", name="Whole object").click()
        expect(page.locator(".difference")).to_contain_text("count: n29")
        for key, value in (("Home", "n0"), ("ArrowRight", "n1")):
            page.get_by_role("slider").press(key)
            expect(page.locator(".difference")).to_contain_text(re.compile(f"count: {value}\n"))
        assert serious_violations(page) == []

        page.get_by_role("button", name="Pause").click()
        put(podling_api, "ConfigMap", "counter", data={"count": "last"})
        expect(page.get_by_text(re.compile("Paused, [1-9]"))).to_be_visible()
        assert writes(page).count() == 30
        page.get_by_role("button", name="Resume").click()
        expect(writes(page).first).to_contain_text("n29 → last")


@pytest.mark.release
@pytest.mark.podling(fresh=True, replicas=3, nodes=0, hollow_nodes=1)
def test_writes_and_causes_go_on_after_the_loss_of_a_replica(browser, podling_cluster):
    cluster = podling_cluster
    cluster.apply(WEB)
    with shown(cluster) as link, opened(browser, f"{link}#/timeline?ns=default") as page:
        expect(page.get_by_text("Live", exact=True)).to_be_visible()
        put(cluster, "ConfigMap", "before")
        expect(writes(page, "ConfigMap before")).to_have_count(1)
        cluster.chaos.kill("replica-1")
        cluster.kubectl("scale", "deployment/web", "--replicas=1")
        writes(page, "kubectl scale").click()
        expect(steps(page, "Pod.*kube-scheduler: bound to")).to_be_visible()
        expect(writes(page, "ConfigMap before")).to_have_count(1)
        cluster.kubectl("scale", "deployment/web", "--replicas=2")
        writes(page, re.compile("kubectl scale.*1 → 2")).click()
        expect(steps(page, "Pod.*bound to")).to_have_class("recorded effect")


@pytest.mark.release
def test_a_user_who_is_no_administrator_is_told_so(browser, podling_api):
    podling_api.kubectl("create", "serviceaccount", "guest")
    config = json.loads(podling_api.kubeconfig.read_text())
    config["users"][0]["user"] = {"token": podling_api.kubectl("create", "token", "guest").strip()}
    podling_api.kubeconfig.write_text(json.dumps(config))
    with shown(podling_api) as link, opened(browser, f"{link}#/timeline") as page:
        expect(page.get_by_role("alert")).to_contain_text("only for administrators")
        assert serious_violations(page) == []
