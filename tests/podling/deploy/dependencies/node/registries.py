"""An npm registry on this machine, which wants a token."""

import base64
import hashlib
import io
import json
import tarfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

TOKEN = "sesame-4711"


class Registry(ThreadingHTTPServer):
    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.url = f"http://{self.address}"
        self.pages = {}
        self.requests = []

    def publish(self, path):
        content = path.read_bytes()
        with tarfile.open(fileobj=io.BytesIO(content)) as archive:
            file = next(it for it in archive if it.name.partition("/")[2] == "package.json")
            manifest = json.load(archive.extractfile(file))
        name, version = manifest["name"], manifest["version"]
        place = f"/{name}/-/{name.rpartition('/')[2]}-{version}.tgz"
        digest = base64.b64encode(hashlib.sha512(content).digest()).decode()
        manifest["dist"] = {"tarball": self.url + place, "integrity": f"sha512-{digest}"}
        listing = {
            "name": name,
            "versions": {version: manifest},
            "dist-tags": {"latest": version},
            "time": {version: "2020-01-01T00:00:00Z"},
        }
        self.pages |= {place: content, f"/{name}": json.dumps(listing).encode()}


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append(self.path)
        page = self.server.pages.get(unquote(self.path), b"")
        if self.headers["Authorization"] != f"Bearer {TOKEN}":
            page = b""
        self.send_response(200 if page else 404)
        self.send_header("Content-Length", str(len(page)))
        self.end_headers()
        self.wfile.write(page)

    def log_message(self, *_):
        pass
