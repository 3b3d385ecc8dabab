"""The example of an operator that provisions and binds through an Open Service Broker."""

import base64
import json
from pathlib import Path
from urllib.error import HTTPError
from urllib.parse import urlsplit
from urllib.request import ProxyHandler, Request, build_opener

import pytest

from podling.tools.harness.cluster import ClusterNamespace, TestCluster
from tests.e2e.conftest import service_url
from tests.waiting import eventually

pytestmark = [pytest.mark.release, pytest.mark.e2e]

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "service-broker"


@pytest.mark.podling(fresh=True, replicas=1, nodes=1)
def test_a_service_is_provisioned_bound_used_and_given_back(podling_cluster: TestCluster) -> None:
    pytest.importorskip("openbrokerapi")
    podling_cluster.kubectl("apply", "-k", str(EXAMPLE))
    kubectl = ClusterNamespace(podling_cluster, "default").kubectl
    kubectl("wait", "--for=condition=Established", "crd", "--all")
    shop = (EXAMPLE / "shop.yaml").read_text()
    unknown = shop.split("---")[0].replace("name: shop", "name: odd").replace("small", "huge")
    kubectl("apply", "-f", "-", stdin=f"{shop}---\n{unknown}")
    kubectl("wait", "--for=condition=Complete", "job/shop", "--timeout=120s")
    assert kubectl("logs", "job/shop") == "apples in stock: 12\n"
    kubectl("wait", "--for=jsonpath={.status.phase}=Ready", "servicebinding/shop")
    kubectl("wait", "--for=jsonpath={.status.phase}=Failed", "serviceinstance/odd")
    assert "no service key-value with the plan huge" in kubectl("get", "serviceinstance/odd")

    secret = json.loads(kubectl("get", "secret", "shop", "-o=json"))["data"]
    url, token = (base64.b64decode(secret[key]).decode() for key in ("url", "token"))
    url = service_url(podling_cluster, "service-broker", "broker") + urlsplit(url).path

    def status() -> int:
        request = Request(f"{url}/apples", headers={"X-Token": token})
        try:
            with build_opener(ProxyHandler({})).open(request, timeout=30) as response:
                return response.status
        except HTTPError as error:
            with error:
                return error.code

    assert status() == 200
    kubectl("delete", "servicebinding", "shop", "--timeout=60s")
    assert status() == 403
    eventually(lambda: "shop" not in kubectl("get", "secrets"), 60, lambda: "the Secret to go")
    kubectl("delete", "serviceinstances", "--all", "--timeout=60s")
    assert status() == 404
