"""The API server's proxy to pods and Services."""

import json

import pytest

from podling.tools.conformance.certificates import authority
from podling.tools.conformance.client import Client, eventually
from podling.tools.conformance.containers import WHO, server, start
from podling.tools.conformance.services import service, services
from podling.tools.conformance.workloads import container, pod

METHODS = ("DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT")

PAGES = """
import http.server, os, ssl, tempfile, threading

class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("content-type", "text/html")
        self.end_headers()
        self.wfile.write(b'<a href="/there">' + str(self.server.server_port).encode() + b"</a>")

context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
with tempfile.NamedTemporaryFile("w") as file:
    file.write(os.environ["PEM"])
    file.flush()
    context.load_cert_chain(file.name)
for port in 8080, 8081, 8443, 8444:
    server = http.server.ThreadingHTTPServer((os.environ["POD_IP"], port), Page)
    if port > 8400:
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever).start()
"""


@pytest.mark.upstream(
    "[sig-network] Proxy version v1 should proxy through a service and a pod [Conformance]",
    needs="N",
)
def test_ports_and_schemes(kube: Client, namespace: str) -> None:
    """Proxy to ports by number and by name, with and without TLS, and check that links are
    rewritten.
    """
    pem = {"name": "PEM", "value": b"".join(authority("example.com")).decode()}
    ready = {"tcpSocket": {"port": 8444}, "periodSeconds": 1}
    named = [{"name": "page", "containerPort": 8080}, {"name": "secure", "containerPort": 8443}]
    main = container(env=[*WHO, pem], ports=named, readinessProbe=ready) | {
        "command": ["python3", "-c", PAGES]
    }
    start(kube, namespace, "pod", pod(main), labels={"app": "a"})
    targets = {"web": "page", "web2": 8081, "tls": "secure", "tls2": 8444}
    ports = [
        {"name": name, "port": 80 + at, "targetPort": to}
        for at, (name, to) in enumerate(targets.items())
    ]
    kube.create(services(namespace), service("svc", {"app": "a"}, ports=ports))
    answered_by = {
        **{f"pods/{name}": 8080 for name in ("pod", "pod:8080", "http:pod:8080")},
        **{f"pods/{name}": 8081 for name in ("pod:8081", "http:pod:8081")},
        **{"pods/https:pod:8443": 8443, "pods/https:pod:8444": 8444},
        **{f"services/{name}": 8080 for name in ("svc:web", "http:svc:web", "svc:80")},
        **{
            "services/svc:web2": 8081,
            "services/https:svc:tls": 8443,
            "services/https:svc:tls2": 8444,
        },
    }
    for path, port in answered_by.items():
        proxy = f"/api/v1/namespaces/{namespace}/{path}/proxy"
        page = f'<a href="{proxy}/there">{port}</a>'.encode()
        eventually(
            lambda proxy=proxy, page=page: kube.request("GET", f"{proxy}/").data == page,
            f"{path}: {port}",
        )


def serve(kube: Client, namespace: str) -> list[str]:
    """Start an echo server with a Service, and return the proxy paths of the pod and the
    Service.
    """
    start(
        kube,
        namespace,
        "pod",
        pod(server(8080, ports=[{"containerPort": 8080}])),
        labels={"app": "a"},
    )
    kube.create(services(namespace), service("svc", {"app": "a"}))
    proxies = [
        f"/api/v1/namespaces/{namespace}/{path}/proxy" for path in ("pods/pod", "services/svc:web")
    ]
    for proxy in proxies:
        eventually(
            lambda proxy=proxy: kube.request("GET", f"{proxy}/").status == 200,
            f"{proxy} leads somewhere",
        )
    return proxies


@pytest.mark.upstream(
    "[sig-network] Proxy version v1 A set of valid responses are returned for both pod and service ProxyWithPath [Conformance]",
    needs="N",
)
def test_methods_with_a_path(kube: Client, namespace: str) -> None:
    for proxy in serve(kube, namespace):
        for method in METHODS:
            reply = kube.request(method, f"{proxy}/some/path/with/{method}")
            assert reply.status == 200
            if method != "HEAD":
                asked = json.loads(reply.data)
                assert (asked["method"], asked["path"]) == (method, f"/some/path/with/{method}")


@pytest.mark.upstream(
    "[sig-network] Proxy version v1 A set of valid responses are returned for both pod and service Proxy [Conformance]",
    needs="N",
)
def test_methods_without_a_path(kube: Client, namespace: str) -> None:
    """GET and HEAD are redirected to the path with a trailing slash. Other methods are proxied
    directly.
    """
    for proxy in serve(kube, namespace):
        for method in METHODS:
            reply = kube.request(method, f"{proxy}?method={method}")
            if method in ("GET", "HEAD"):
                assert reply.status == 301
                assert reply.headers["location"].endswith(f"{proxy}/?method={method}")
            else:
                assert (reply.status, json.loads(reply.data)["method"]) == (200, method)
