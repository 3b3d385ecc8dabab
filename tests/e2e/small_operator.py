"""An operator for the tests of the operator helper, on the standard library alone.

    small_operator.py [--lease] [--webhook-port PORT]

It lists ConfigMaps until one is named `die`. Its webhook refuses everything.
"""
# ruff: noqa: T201

import base64
import http.server
import json
import os
import ssl
import sys
import tempfile
import threading
import time
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

CONFIG = json.loads(Path(os.environ["KUBECONFIG"]).read_text())
CLUSTER, USER = CONFIG["clusters"][0]["cluster"], CONFIG["users"][0]["user"]
NAMESPACE = CONFIG["contexts"][0]["context"]["namespace"]
LEASES = f"/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases"


def connect():
    authority = base64.b64decode(CLUSTER["certificate-authority-data"]).decode()
    tls = ssl.create_default_context(cadata=authority)
    if "token" not in USER:
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(b"".join(map(base64.b64decode, USER.values())))
            tls.load_cert_chain(file.name)
    return build_opener(ProxyHandler({}), HTTPSHandler(context=tls))


def request(path, body=None):
    headers = {"Content-Type": "application/json"}
    if "token" in USER:
        headers["Authorization"] = f"Bearer {USER['token']}"
    data = body and json.dumps(body).encode()
    try:
        return json.load(OPENER.open(Request(CLUSTER["server"] + path, data, headers)))
    except HTTPError as error:
        print(error.code, path)
        return {}


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status = {"message": f"refused at {self.path}"}
        review["response"] = {"uid": review["request"]["uid"], "allowed": False, "status": status}
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def serve(port):
    folder = Path(os.environ["TMPDIR"], "k8s-webhook-server", "serving-certs")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(folder / "tls.crt", folder / "tls.key")
    server = http.server.HTTPServer(("127.0.0.1", port), Webhook)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()


if __name__ == "__main__":
    OPENER = connect()
    print("starting with", *sys.argv[1:])
    if "--webhook-port" in sys.argv:
        serve(int(sys.argv[-1]))
    if "--lease" in sys.argv:
        while request(f"{LEASES}/leader"):
            time.sleep(0.05)
        request(LEASES, {"metadata": {"name": "leader"}, "spec": {"holderIdentity": "me"}})
    while '"die"' not in json.dumps(request(f"/api/v1/namespaces/{NAMESPACE}/configmaps")):
        time.sleep(0.05)
    sys.exit("told to die")
