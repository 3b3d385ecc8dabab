"""A cluster sends its audit events to the webhook that `podling up` was given."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.ci, pytest.mark.e2e]


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        batch = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.names += [each.get("objectRef", {}).get("name") for each in batch["items"]]
        self.send_response(200)
        self.end_headers()


@pytest.fixture
def receiver():
    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        server.names = []
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


@pytest.fixture
def podling(tmp_path):
    shell = Shell(tmp_path / "cluster")
    yield shell
    shell("down", "--purge")


def test_a_write_reaches_the_webhook(podling, receiver, tmp_path):
    file = tmp_path / "webhook.yaml"
    up = ("up", "--replicas=1", "--nodes=0", f"--audit-webhook-config-file={file}")
    file.write_text("clusters: []")
    podling(*up, fails=True)

    target = {"server": f"http://127.0.0.1:{receiver.server_port}"}
    config = {
        "clusters": [{"name": "audit", "cluster": target}],
        "contexts": [{"name": "audit", "context": {"cluster": "audit"}}],
        "current-context": "audit",
    }
    file.write_text(json.dumps(config))
    podling(*up)
    podling("kubectl", "create", "configmap", "audited")
    eventually(lambda: "audited" in receiver.names, 60, lambda: f"its event: {receiver.names}")
