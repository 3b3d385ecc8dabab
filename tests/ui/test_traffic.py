"""The view Traffic in a browser, on a cluster whose pods really call each other."""

import re

import pytest
from playwright.sync_api import expect

from podling.proxy.routes.entrances import PROXY_NAME
from podling.proxy.services.routing_table import PROXY_NAME_LABEL
from tests.e2e.web_pods import web
from tests.proxy.ingress.objects import ingress
from tests.ui.browser import opened, overflowing_on_a_phone, serious_violations, shown

pytestmark = [pytest.mark.ci_root, pytest.mark.e2e]

ENTRANCE = f"{PROXY_NAME_LABEL}={PROXY_NAME}"
CALLER = """
import contextlib, sys, time, urllib.request
while True:
    with contextlib.suppress(OSError):
        request = urllib.request.Request(sys.argv[1], headers={"Host": "shop.localhost"})
        urllib.request.urlopen(request, timeout=2).close()
    time.sleep(0.2)
"""
DENY_ALL = """
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: nobody}
spec: {podSelector: {matchLabels: {app: plain}}}
"""


def call(cluster, name, url):
    command = "python3", "-Sc", CALLER, url
    cluster.kubectl("create", "deployment", name, "--image=python", "--", *command)


def listed(page, service, side):
    return page.get_by_role("region", name=f"Service default/{service}").get_by_label(side)


@pytest.mark.podling(fresh=True, replicas=1, nodes=2)
def test_rates_errors_ejections_and_denials_are_shown(browser, podling_cluster):
    cluster, (deployment, service) = podling_cluster, web("meshed")
    ejecting = {"mesh.podling.io/eject-after": "2", "mesh.podling.io/eject-for": "60s"}
    service["metadata"] = service["metadata"] | {"annotations": ejecting}
    cluster.apply(*web("shop", 2), *web("plain"), deployment, service)
    cluster.apply(ingress("front", "shop.localhost/ shop", "shop.localhost/old gone"))
    for name in ("shop", "plain", "meshed"):
        cluster.wait_for(f"deployment/{name}", "Available", timeout=90)
    [entrance] = cluster.api.request("GET", "/api/v1/services?labelSelector=" + ENTRANCE)["items"]
    call(cluster, "visitor", f"http://{entrance['spec']['clusterIP']}/")
    for name in ("plain", "meshed"):
        call(
            cluster, f"{name}-caller", f"http://{cluster.get(f'svc/{name}')['spec']['clusterIP']}/"
        )

    with shown(cluster) as link, opened(browser, link + "#/traffic") as page:
        expect(listed(page, "shop", "Sources")).to_contain_text(re.compile(r"front[\d.]+ req/s"))
        expect(listed(page, "shop", "Endpoints").get_by_text("req/s")).to_have_count(2)
        expect(listed(page, "plain", "Sources")).to_contain_text(re.compile(r"caller[\d.]+ conn/s"))
        expect(listed(page, "meshed", "Sources")).to_contain_text(re.compile(r"caller[\d.]+ req/s"))
        expect(page.get_by_text("This Service does not exist.")).to_have_count(1)

        plain = page.get_by_role("region", name="Service default/plain")
        expect(plain).to_contain_text("HTTP errors within connections are not measured")
        cluster.patch("service/plain", {"spec": {"selector": {"app": "nothing"}}})
        expect(listed(page, "plain", "Sources")).to_contain_text(re.compile("caller.*gets refused"))
        expect(plain).to_contain_text("not measuredrefuses every call")
        expect(plain).not_to_contain_text("nothing new")
        cluster.patch("service/plain", {"spec": {"selector": {"app": "plain"}}})

        cluster.patch("service/meshed", {"spec": {"ports": [{"port": 80, "targetPort": 81}]}})
        expect(listed(page, "meshed", "Endpoints")).to_contain_text("ejected")
        expect(listed(page, "meshed", "Sources")).to_contain_text("100% errors")

        cluster.apply(DENY_ALL)
        dropped = page.get_by_role("region", name="Dropped by policies")
        expect(dropped).to_contain_text(re.compile(r"TCP from .*plain-caller.* port 80.*nobody"))
        expect(listed(page, "plain", "Endpoints")).to_contain_text("policy drops")
        assert overflowing_on_a_phone(page) == []
        assert serious_violations(page) == []
