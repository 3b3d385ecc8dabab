"""The view Workloads, in a browser."""

import base64
import re
import types

import pytest
from playwright.sync_api import expect

from tests.ui.browser import opened, serious_violations, shown

pytestmark = pytest.mark.e2e

SCRIPT = "<script>window.ran = true</script>"
SHOPS = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: shops.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Shop, plural: shops}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""


def manifest(api, kind, name, metadata=None, **fields):
    return {
        "apiVersion": api,
        "kind": kind,
        "metadata": {"name": name, **(metadata or {})},
    } | fields


def deployment(name, replicas, metadata=None, volumes=(), **container):
    containers = [{"name": "app", "image": "web:1", **container}]
    pod = {"containers": containers, "volumes": list(volumes), "terminationGracePeriodSeconds": 1}
    template = {"metadata": {"labels": {"app": name}}, "spec": pod}
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    return manifest("apps/v1", "Deployment", name, metadata, spec=spec)


def row(page, kind, name):
    return page.get_by_role("treeitem", name=re.compile(rf"^{kind} {name}\s"))


def go_to(page, link, kind, name):
    page.goto(f"{link}#/workloads?api=v1&kind={kind}&ns=default&name={name}")
    return page.get_by_role("complementary", name=f"{kind} {name}")


@pytest.mark.ci
def test_markup_stays_text_and_a_secret_never_reaches_the_page(browser, podling_api):
    value, received = "hunter2-hunter2", []
    about = {"kind": "ConfigMap", "name": "page", "namespace": "default"}
    podling_api.pods.run(logs=f"{SCRIPT}\n")
    podling_api.apply(
        manifest("v1", "ConfigMap", "page", data={"index.html": SCRIPT}),
        manifest("v1", "Event", "page.1", involvedObject=about, reason=SCRIPT, message=SCRIPT),
        manifest("v1", "Secret", "db", {"annotations": {"a": value}}, stringData={"key": value}),
        deployment("web", 1),
    )
    with shown(podling_api) as link, opened(browser, "about:blank") as page:
        page.on(
            "websocket", lambda socket: socket.on("framereceived", lambda f: received.append(f))
        )
        page.on("requestfinished", lambda request: received.append(request.url))
        panel = go_to(page, link, "ConfigMap", "page")
        expect(panel).to_contain_text(f"index.html: {SCRIPT}")
        panel.get_by_role("tab", name="Events (1)").click()
        expect(panel.get_by_role("listitem").get_by_text(SCRIPT)).to_have_count(2)
        expect(go_to(page, link, "Secret", "db")).to_contain_text("key: (hidden)")
        expect(go_to(page, link, "Secret", "")).to_contain_text("does not name an object")
        row(page, "Deployment", "web").click()
        expect(page.get_by_role("log")).to_contain_text(SCRIPT)
        assert page.evaluate("[window.ran, document.scripts.length]") == [None, 1]
        traffic = "".join(received)
    assert "(hidden)" in traffic
    assert "/query/" not in traffic, "the feeds are all that the view reads"
    assert "managedFields" not in traffic
    assert value not in traffic
    assert base64.b64encode(value.encode()).decode() not in traffic


@pytest.mark.release
def test_a_rollout_is_followed_and_a_collapsed_owner_says_why_it_hangs(browser, podling_api):
    podling_api.pods.run(logs="serving\n")
    podling_api.apply(deployment("web", 3))
    with shown(podling_api) as link, opened(browser, f"{link}#/workloads") as page:
        web = row(page, "Deployment", "web")
        expect(web).to_contain_text("3 of 3 ready")
        podling_api.apply(deployment("web", 3, resources={"requests": {"cpu": "9999"}}))
        expect(web).to_contain_text("1 of 3 updated, 3 ready")
        web.press("ArrowDown")
        expect(page.locator(":focus")).to_contain_text("revision 2")
        for key in ("Home", "ArrowLeft", "Enter"):
            page.keyboard.press(key)
        expect(page.get_by_role("treeitem")).to_have_count(1)
        expect(web).to_contain_text("No node can take it: 1 Insufficient cpu.")
        lines = page.get_by_role("log").get_by_text(re.compile(r"^web-\S+ serving$"))
        expect(lines).to_have_count(3)
        assert serious_violations(page) == []
        podling_api.apply(deployment("web", 3, image="web:2"))
        expect(lines).to_have_count(6)
        expect(web).to_contain_text("3 of 3 ready")
        page.get_by_role("tab", name="Logs").press("ArrowRight")
        expect(page.get_by_role("tabpanel")).to_contain_text("ScalingReplicaSet")
        page.get_by_role("tab", name="Logs").click()
        for count in (0, 6):  # The lines of the replaced pods outlast both clicks.
            page.get_by_role("button", name="Before last restart").click()
            expect(lines).to_have_count(count, timeout=10_000)
        assert serious_violations(page) == []
        podling_api.delete("deployment/web")
        expect(page.get_by_role("complementary")).to_contain_text("has been deleted")
        page.keyboard.press("Escape")
        expect(page.get_by_role("complementary")).to_have_count(0)
        expect(page.get_by_text("No workloads yet")).to_be_visible()


@pytest.mark.release
def test_a_custom_resource_has_a_tree_while_its_definition_exists(browser, podling_api):
    with shown(podling_api) as link, opened(browser, f"{link}#/workloads") as page:
        expect(page.get_by_text("No workloads yet")).to_be_visible()
        podling_api.apply(SHOPS)
        status = {"conditions": [{"type": "Ready", "status": "False", "message": SCRIPT}]}
        # The API refuses markup in an object's own labels, but not in those that it hands on.
        fields = {"spec": {"labels": {"a": SCRIPT}}, "status": status}
        [shop] = podling_api.apply(manifest("example.com/v1", "Shop", "corner", **fields))
        owner = {"apiVersion": "example.com/v1", "kind": "Shop", "name": "corner"}
        owners = {"ownerReferences": [owner | {"uid": shop["metadata"]["uid"]}]}
        podling_api.apply(deployment("till", 2, owners), deployment("other", 1))
        expect(row(page, "Shop", "corner")).to_contain_text(f"It is not ready: {SCRIPT}.")
        page.get_by_label("Search").fill("app=till")
        expect(page.locator(".row .kind")).to_have_text(
            ["Shop", "Deployment", "ReplicaSet", "Pod", "Pod"]
        )
        row(page, "Shop", "corner").click()
        expect(page.get_by_role("tabpanel")).to_contain_text(f"a: {SCRIPT}")
        assert serious_violations(page) == []
        assert page.evaluate("[window.ran, document.scripts.length]") == [None, 1]
        podling_api.delete("customresourcedefinition/shops.example.com")
        expect(page.get_by_text("Nothing matches")).to_be_visible()


@pytest.mark.release
def test_a_user_of_one_namespace_sees_that_and_is_told_what_is_forbidden(browser, podling_api):
    podling_api.apply(deployment("web", 1))
    podling_api.kubectl(
        "create", "rolebinding", "view", "--clusterrole=view", "--serviceaccount=default:default"
    )
    user = types.SimpleNamespace(
        directory=podling_api.directory, kubeconfig=podling_api.kubeconfig_for("default")
    )
    with shown(user) as link, opened(browser, f"{link}#/workloads") as page:
        expect(row(page, "Deployment", "web")).to_contain_text("1 of 1 ready")
        expect(go_to(page, link, "Secret", "db")).to_contain_text("forbidden")
        page.get_by_label("Namespace").fill("kube-system")
        expect(page.get_by_text("You may not list pods here")).to_be_visible()


@pytest.mark.release
def test_real_logs_are_followed_through_a_crash(browser, podling_namespace):
    script = "echo run $(ls /mark | wc -l); [ -e /mark/a ] && exec sleep 999; touch /mark/a; exit 3"
    mounts = [{"name": "mark", "mountPath": "/mark"}]
    container = {"image": "busybox", "command": ["sh", "-c", script], "volumeMounts": mounts}
    address = f"#/workloads?namespace={podling_namespace.name}"
    with shown(podling_namespace.cluster) as link, opened(browser, link + address) as page:
        volumes = [{"name": "mark", "emptyDir": {}}, {"name": "c", "configMap": {"name": "late"}}]
        mounts.append({"name": "c", "mountPath": "/c"})
        podling_namespace.apply(deployment("job", 1, volumes=volumes, **container))
        expect(row(page, "Pod", r"job-\S+")).to_contain_text('configmap "late" not found')
        row(page, "Deployment", "job").click()
        expect(page.get_by_text("No container has started")).to_be_visible()
        podling_namespace.apply(manifest("v1", "ConfigMap", "late"))
        lines = page.get_by_role("log").locator("div:not(.note)")
        expect(lines).to_have_text([re.compile("run 0$"), re.compile("run 1$")])
        page.get_by_role("button", name="Before last restart").click()
        expect(lines).to_have_text([re.compile("run 0$")])
