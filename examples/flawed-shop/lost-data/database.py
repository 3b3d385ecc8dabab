"""A database in one file. POST /VALUE stores a value, and GET / returns all."""

import os
import signal
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer

FILE = Path("/data/values")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def do_GET(self) -> None:
        self._reply(FILE.read_bytes())

    def do_POST(self) -> None:
        with FILE.open("a") as file:
            print(self.path[1:], file=file, flush=True)
            os.fsync(file)
        self._reply(b"")

    def _reply(self, body: bytes) -> None:
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
FILE.touch()
ThreadingTCPServer.allow_reuse_address = True
ThreadingTCPServer(("", 5000), Handler).serve_forever()
