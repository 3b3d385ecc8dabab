"""The CRDs of Gateway API, a pod that serves HTTP, and routes to it."""

from podling.kube.objects.meta import Object
from tests.proxy.gateway import objects

SERVER = """
import http.server, signal, sys
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.path.encode())
http.server.HTTPServer(("", 8080), Handler).serve_forever()
"""
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"namespace": "default", "name": "web", "labels": {"app": "web"}},
    "spec": {
        "containers": [{"name": "c", "image": "python", "command": ["python3", "-Sc", SERVER]}]
    },
}
CRDS = [objects.crd(kind) for kind in ("GatewayClass", "Gateway", "HTTPRoute")]


def route_to_path(gateway: str) -> Object:
    path = {"type": "ReplaceFullPath", "replaceFullPath": f"/{gateway}"}
    rule = objects.rule(filters=[{"type": "URLRewrite", "urlRewrite": {"path": path}}])
    return objects.route(rule, key=gateway, parentRefs=[objects.ref(gateway)])
