"""A webhook in a pod, which denies every new ResourceQuota."""

import base64

from podling.cluster.identity.certificates import Subject
from tests.controlplane.apiserver.server import Certificates

SERVER = """
import http.server, json, os, ssl
class Deny(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        answer = {"uid": review.pop("request")["uid"], "status": {"message": "not today"}}
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({**review, "response": {**answer, "allowed": False}}).encode())
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("/tls/hook.crt", "/tls/hook.key")
server = http.server.ThreadingHTTPServer((os.environ["POD_IP"], 8443), Deny)
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""


def objects(folder):
    files = Certificates(folder)
    files.issue("hook", Subject("hook", (), (), ("hook.default.svc",)))
    container = {
        "name": "hook",
        "image": "python",
        "command": ["python3", "-c", SERVER],
        "env": [{"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}],
        "volumeMounts": [{"name": "tls", "mountPath": "/tls"}],
    }
    volume = {"name": "tls", "secret": {"secretName": "hook"}}
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"]}
    webhook = {
        "name": "deny.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "rules": [rule | {"resources": ["resourcequotas"]}],
        "clientConfig": {
            "service": {"namespace": "default", "name": "hook"},
            "caBundle": base64.b64encode(files.path("ca.crt").read_bytes()).decode(),
        },
    }
    contents = {
        "Secret": {"stringData": {n: files.path(n).read_text() for n in ("hook.crt", "hook.key")}},
        "Pod": {"spec": {"containers": [container], "volumes": [volume]}},
        "Service": {"spec": {"selector": {"a": "b"}, "ports": [{"port": 443, "targetPort": 8443}]}},
        "ValidatingWebhookConfiguration": {
            "apiVersion": "admissionregistration.k8s.io/v1",
            "webhooks": [webhook],
        },
    }
    head = {"apiVersion": "v1", "metadata": {"name": "hook", "labels": {"a": "b"}}}
    return [{**head, "kind": kind, **content} for kind, content in contents.items()]
