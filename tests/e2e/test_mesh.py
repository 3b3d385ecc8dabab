"""The mesh in a whole cluster, with network namespaces and in loopback mode, and its examples."""

import json
import os
from collections import Counter
from contextlib import closing

import pytest

from podling.tools.harness.clusters import Clusters
from tests.e2e import mesh_pods
from tests.e2e.mesh_pods import calls
from tests.e2e.shell import EXAMPLES, Shell
from tests.e2e.waiting import fetch
from tests.proxy.gateway.objects import crd
from tests.proxy.ingress.objects import ingress
from tests.waiting import eventually

pytestmark = [pytest.mark.also_as_root, pytest.mark.e2e]

JAEGER = os.environ.get("PODLING_JAEGER")


class Mesh:
    def __init__(self, cluster):
        self.cluster, self.kubectl = cluster, cluster.kubectl
        self.apply(*mesh_pods.objects("node-1", "node-2"))
        self.kubectl("wait", "--for=condition=Ready", "pods", "--all", "--timeout=100s")

    def apply(self, *objects):
        items = {"apiVersion": "v1", "kind": "List", "items": objects}
        self.kubectl("apply", "--validate=false", "-f", "-", stdin=json.dumps(items))

    def get(self, what, path):
        return self.kubectl("get", *what.split(), f"-o=jsonpath={{{path}}}")

    def annotate(self, *values):
        named = (f"mesh.podling.io/{value}" for value in values)
        self.kubectl("annotate", "--overwrite", "service/web", *named)

    def expect(self, pod, targets, wanted):
        def seen():
            return self.kubectl("exec", pod, "--", *calls(*targets)).splitlines()

        eventually(lambda: seen() == wanted, 60, lambda: f"{wanted}: {seen()}")

    def events(self, reason):
        return self.get(f"events --field-selector=reason={reason}", "..message")


@pytest.fixture(
    scope="module", params=["auto", pytest.param("loopback", marks=pytest.mark.release)]
)
def mesh(request):
    with closing(Clusters()) as clusters:
        yield Mesh(clusters.shared(1, 2, network=request.param))


@pytest.mark.ci
def test_an_annotation_injects_errors_and_requests_are_counted_by_caller(mesh):
    mesh.annotate("fault-status=418")
    mesh.expect("shop", ["web:80"], ["418"])
    mesh.annotate("fault-status-", "retries=1")
    mesh.expect("shop", ["web:80"], [f"200 {mesh.get('pod/shop', '.status.podIP')}"])
    paths = (f"/api/v1/nodes/node-{number}/proxy/metrics" for number in (1, 2))
    metrics = "".join(mesh.kubectl("get", "--raw", path) for path in paths)
    labels = 'backend="default/web",caller="default/shop",code="200",service="default/web"'
    assert f"podling_mesh_requests_total{{{labels}}}" in metrics


@pytest.mark.ci_root(only=["auto"])
def test_there_is_no_way_around_the_allowed_callers(mesh):
    mesh.apply(ingress("web", "web.localhost/ web"), mesh_pods.service("twin"))
    node = mesh.get("node/node-2", '.status.addresses[?(@.type=="InternalIP")].address')
    node_port = f"{node}:{mesh.get('service/web', '.spec.ports[0].nodePort')}"
    ways = ["web:80", f"{mesh.get('pod/web', '.status.podIP')}:80", node_port, "twin:80"]
    door = f"http://web.localhost:{mesh.cluster.launcher.load().local_ingress_ports[0]}"

    def through_ingress():
        return mesh_pods.status(door.replace("web.localhost", "127.0.0.1"), "web.localhost")

    def allowed(caller):
        sources = [mesh.get(f"pod/{caller}", ".status.podIP")] * 4
        if mesh.cluster.launcher.load().has_private_network:  # The node port hides its client.
            sources[2] = mesh.get("pod/web", ".status.podIP").rpartition(".")[0] + ".1"
        return [f"200 {source}" for source in sources]

    mesh.annotate("allowed-callers=shop")
    mesh.expect("other", ways, ["403", "failed", "failed", "failed"])
    mesh.expect("shop", ways, allowed("shop"))
    assert mesh_pods.status(f"http://{node_port}") == 0
    eventually(lambda: through_ingress() == 503, 60, lambda: f"503, not {through_ingress()}")
    podling = Shell(mesh.cluster.launcher.layout.root)
    said = podling("network", "explain", "other", "web:80", fails=True)
    assert "pod default/other is not among the mesh.podling.io/allowed-callers" in said
    mesh.annotate("allowed-callers=podling:ingress,podling:outside")
    eventually(lambda: through_ingress() == 200, 60, lambda: "the Ingress to be allowed")
    eventually(lambda: mesh_pods.status(f"http://{node_port}") == 200, 60, lambda: "the node port")
    mesh.annotate("allowed-callers-")
    mesh.expect("other", ways, allowed("other"))


@pytest.mark.release
@pytest.mark.skipif(not JAEGER, reason="PODLING_JAEGER does not name Jaeger's all-in-one")
@pytest.mark.parametrize("mesh", ["auto"], indirect=True)
def test_jaeger_shows_the_trace_of_a_request(mesh):
    mesh.apply(*mesh_pods.jaeger(JAEGER))
    mesh.kubectl("wait", "--for=condition=Ready", "pod/jaeger", "--timeout=100s")
    mesh.annotate("trace-collector=jaeger")
    query = f"http://{mesh.get('pod/jaeger', '.status.podIP')}:16686/api/traces?service=web.default"

    def traces():
        mesh.kubectl("exec", "shop", "--", *calls("web:80"))
        return json.loads(fetch(query) or "{}").get("data")

    eventually(traces, 60, lambda: f"a trace: {fetch(query)} {mesh.events('TracesDropped')}")
    (span,) = traces()[0]["spans"]
    tags = {one["key"]: one["value"] for one in span["tags"]}
    assert (span["operationName"], tags["podling.caller"]) == ("GET", "default/shop")
    assert (tags["http.response.status_code"], tags["span.kind"]) == (200, "server")


@pytest.mark.release
@pytest.mark.parametrize("mesh", ["auto"], indirect=True)
def test_the_canary_gets_its_share_and_a_failing_pod_is_ejected(mesh):
    mesh.apply(crd("HTTPRoute"))
    mesh.kubectl("wait", "--for=condition=Established", "crds", "--all")
    mesh.kubectl("apply", "-f", str(EXAMPLES / "mesh" / "canary.yaml"))
    for version in "12":
        mesh.kubectl("rollout", "status", f"deployment/shop-{version}", "--timeout=90s")
    url = f"http://{mesh.get('service/shop', '.spec.clusterIP')}:8080"

    def versions(count, **headers):
        return Counter(mesh_pods.body(url, headers).strip() for _ in range(count))

    eventually(lambda: versions(20, **{"X-Canary": "yes"}) == {"version 2": 20}, 60, str)
    eventually(lambda: 0 < versions(100)["version 2"] < 25, 60, lambda: f"{versions(100)}")
    broken = mesh.get("pods -l version=1", ".items[0].status.podIP")
    assert mesh_pods.status(f"http://{broken}:8080/break") == 503
    assert versions(100).keys() <= {"version 1", "version 2"}
    eventually(lambda: broken in mesh.events("EndpointEjected"), 60, lambda: "the Event")


@pytest.mark.release
@pytest.mark.parametrize("mesh", ["auto"], indirect=True)
def test_a_policy_injects_a_sidecar_that_serves_the_service(mesh):
    mesh.kubectl("apply", "-f", str(EXAMPLES / "mesh" / "sidecar.yaml"))

    def has_sidecar():
        if "proxy" in mesh.get("pods -l app=hello", "..initContainers[*].name"):
            return True
        mesh.kubectl("delete", "pods", "-l", "app=hello")
        return False

    eventually(has_sidecar, 90, lambda: mesh.events("FailedCreate"))
    url = f"http://{mesh.get('service/hello', '.spec.clusterIP')}:8080/index.html"
    eventually(lambda: mesh_pods.body(url) == "hello\n", 60, lambda: "a response")
    assert "GET /index.html" in mesh.kubectl("logs", "deployment/hello", "-c", "proxy")
