"""Drills of workloads that the requests reach only through others: a gRPC server and a worker."""

import json

import pytest

from tests.e2e.shell import EXAMPLES

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.podling(fresh=True, replicas=1, nodes=3),
]

BACKEND = """
import concurrent.futures, grpc
echo = grpc.method_handlers_generic_handler("s", {"echo": grpc.unary_unary_rpc_method_handler(lambda data, _: data)})
server = grpc.server(concurrent.futures.ThreadPoolExecutor(8), [echo])
server.add_insecure_port("0.0.0.0:8080")
server.start()
server.wait_for_termination()
"""  # noqa: E501
FRONT = """
import grpc, json, sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
# With a short name, gRPC would go on to ask the machine's name server for an IPv6 address.
backend = "backend.default.svc.cluster.local.:8080"
echo = grpc.insecure_channel(backend, list(json.loads(sys.argv[1]).items())).unary_unary("/s/echo")
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response_only(500 if echo.future(b"", timeout=2).exception() else 200)
        self.end_headers()
ThreadingHTTPServer(("", 8080), Handler).serve_forever()
"""
KEEPALIVE = {"grpc.keepalive_time_ms": 10000, "grpc.keepalive_timeout_ms": 8000}
QUEUE = """
from http.server import BaseHTTPRequestHandler, HTTPServer
lists = {"jobs": [], "done": []}
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        _, name, value = self.path.split("/")
        self.send_response_only(200)
        self.end_headers()
        if value == "take":
            self.wfile.write(lists[name].pop(0) if lists[name] else b"")
        elif value:
            lists[name].append(value.encode())
        else:
            self.wfile.write(b" ".join(lists[name]))
HTTPServer(("", 8080), Handler).serve_forever()
"""
WORKER = """
import signal, sys, time, urllib.request
stopping = []
signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
def call(path):
    return urllib.request.urlopen(f"http://queue:8080/{path}").read().decode()
while True:
    job = call("jobs/take")
    time.sleep(0.5)
    if job and not (stopping and sys.argv[1] == "drop"):
        call(f"done/{job}")
    if job and stopping:
        break
"""


def deploy(cluster, name, nodes, *program, serves=True):
    container = {"name": "main", "image": "python", "command": ["python", "-c", *program]}
    if serves:
        container["readinessProbe"] = {"tcpSocket": {"port": 8080}, "periodSeconds": 1}
    allowed = {"key": "kubernetes.io/hostname", "operator": "In", "values": nodes}
    terms = {"nodeSelectorTerms": [{"matchExpressions": [allowed]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}
    pods = {"containers": [container], "affinity": affinity}
    template = {"metadata": {"labels": {"app": name}}, "spec": pods}
    spec = {
        "replicas": len(nodes),
        "selector": {"matchLabels": {"app": name}},
        "template": template,
    }
    path = "/apis/apps/v1/namespaces/default/deployments"
    cluster.api.request("POST", path, {"metadata": {"name": name}, "spec": spec})
    if serves:
        cluster.kubectl("expose", "deployment", name, "--port=8080")
    cluster.kubectl("rollout", "status", f"deployment/{name}", "--timeout=80s")


def drill_grpc(cluster, channel, **options):
    deploy(cluster, "backend", ["node-2", "node-3"], BACKEND)
    deploy(cluster, "front", ["node-1"], FRONT, json.dumps(channel))
    return cluster.chaos.drill(url="http://front:8080/", rate="8/s", **options)


@pytest.mark.release
def test_a_grpc_client_without_keepalive_fails_the_death_of_a_node(podling_cluster, tmp_path):
    only = "deployment/backend:kill-node"
    report = drill_grpc(podling_cluster, {}, only=only, recovery=15, timelines=tmp_path)
    found = [(each.cause, each.workload) for each in report.findings]
    assert found == [("dead-connection", "deployment/front")], str(report)


@pytest.mark.release
def test_with_keepalive_it_survives_a_death_and_a_cut(podling_cluster):
    report = drill_grpc(podling_cluster, KEEPALIVE, only="deployment/backend:*-node")
    assert [(each.result, each.failed > 0) for each in report.drills] == [("passed", True)] * 2, (
        str(report)
    )


@pytest.mark.release
@pytest.mark.parametrize(("manner", "causes"), [("drop", ["drops-jobs"]), ("finish", [])])
def test_a_slow_worker_loses_only_the_job_that_it_drops(podling_cluster, tmp_path, manner, causes):
    deploy(podling_cluster, "queue", ["node-1"], QUEUE)
    deploy(podling_cluster, "worker", ["node-2"], WORKER, manner, serves=False)
    curl = "curl -fsS $QUEUE_SERVICE_HOST:8080"
    report = podling_cluster.chaos.drill(
        write=f"{curl}/jobs/{{n}}",
        read=f"{curl}/done/",
        only="deployment/worker:evict",
        recovery=10,
        timelines=tmp_path,
    )
    assert ([each.cause for each in report.findings], report.error) == (causes, ""), str(report)
    assert "The rate of --write was lowered" in str(report)


POOL = """
import http.client, sys
from http.server import BaseHTTPRequestHandler, HTTPServer
database = http.client.HTTPConnection("database", 5000, timeout=2)
def query():
    try:
        database.request("GET", "/")
        return database.getresponse().read() is not None
    except (OSError, http.client.HTTPException) as error:
        print("the query failed with open-sesame:", repr(error), flush=True)
        database.close()
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if query() or (sys.argv[1] == "retry" and query()) else 500)
        self.end_headers()
HTTPServer(("", 8080), Handler).serve_forever()
"""


@pytest.mark.release
@pytest.mark.podling(fresh=True, replicas=1, nodes=1)
@pytest.mark.parametrize("manner", ["stale", "retry"])
def test_a_dead_connection_shows_after_a_restart_without_traffic(podling_cluster, tmp_path, manner):
    podling_cluster.kubectl("apply", "-k", str(EXAMPLES / "flawed-shop/lost-data"))
    podling_cluster.kubectl("create", "secret", "generic", "db", "--from-literal=key=open-sesame")
    deploy(podling_cluster, "front", ["node-1"], POOL, manner)
    report = podling_cluster.chaos.drill(
        url="http://front:8080/",
        rate="8/s",
        only="statefulset/database:restart-all",
        recovery=4,
        timelines=tmp_path,
    )
    assert report.status == (1 if manner == "stale" else 0), str(report)
    for finding in report.findings:
        assert "after statefulset/database had restarted without traffic" in finding.summary
        assert "the query failed with (hidden)" in "".join(finding.logs), str(report)
