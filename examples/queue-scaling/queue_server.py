"""A queue of tasks in memory, and a metrics adapter that reports its length.

Port 8080 serves `POST /add?count=N` and `POST /take`. Port 8443 serves external.metrics.k8s.io,
only to the cluster's API server, which has authorized each request before it forwards it.
"""

import contextlib
import json
import os
import queue
import ssl
import subprocess
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit
from urllib.request import Request, urlopen

API = "external.metrics.k8s.io/v1beta1"
METRIC = "queue_length"
ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
AUTHENTICATION = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"

tasks: queue.SimpleQueue[int] = queue.SimpleQueue()


class Handler(BaseHTTPRequestHandler):
    def answer(self, status: int, body: object = None) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        if body is not None:
            self.wfile.write(json.dumps(body).encode() + b"\n")

    def log_message(self, *arguments: object) -> None:
        pass


class Tasks(Handler):
    def do_POST(self) -> None:
        url = urlsplit(self.path)
        if url.path == "/add":
            for number in range(int(parse_qs(url.query).get("count", ["1"])[0])):
                tasks.put(number)
            self.answer(200, {"length": tasks.qsize()})
        elif url.path == "/take":
            try:
                self.answer(200, {"task": tasks.get_nowait()})
            except queue.Empty:
                self.answer(204)
        else:
            self.answer(404)


class Metrics(Handler):
    def do_GET(self) -> None:
        match urlsplit(self.path).path.removeprefix(f"/apis/{API}").split("/"):
            case [""]:
                metric = {"name": METRIC, "kind": "ExternalMetricValueList", "namespaced": True}
                found = {"groupVersion": API, "resources": [{**metric, "verbs": ["get"]}]}
                self.answer(200, {"apiVersion": "v1", "kind": "APIResourceList", **found})
            case ["", "namespaces", _, name] if name == METRIC:
                now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
                items = [{"metricName": name, "timestamp": now, "value": str(tasks.qsize())}]
                self.answer(
                    200, {"apiVersion": API, "kind": "ExternalMetricValueList", "items": items}
                )
            case _:
                self.answer(404)

    def handle(self) -> None:
        # The handshake fails for a client without the front-proxy certificate.
        with contextlib.suppress(OSError):
            super().handle()


def front_proxy_ca() -> str:
    host, port = os.environ["KUBERNETES_SERVICE_HOST"], os.environ["KUBERNETES_SERVICE_PORT"]
    token = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}"}
    request = Request(f"https://{host}:{port}{AUTHENTICATION}", headers=token)
    with urlopen(request, context=ssl.create_default_context(cafile=ACCOUNT / "ca.crt")) as answer:
        return str(json.load(answer)["data"]["requestheader-client-ca-file"])


def tls_context() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(cadata=front_proxy_ca())
    with tempfile.TemporaryDirectory() as folder:
        command = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=queue -keyout key -out crt"
        subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
        context.load_cert_chain(Path(folder, "crt"), Path(folder, "key"))
    return context


def main() -> None:
    address = os.environ["POD_IP"]
    adapter = ThreadingHTTPServer((address, 8443), Metrics)
    adapter.socket = tls_context().wrap_socket(
        adapter.socket, server_side=True, do_handshake_on_connect=False
    )
    threading.Thread(target=adapter.serve_forever, daemon=True).start()
    ThreadingHTTPServer((address, 8080), Tasks).serve_forever()


if __name__ == "__main__":
    main()
