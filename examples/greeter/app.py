"""A web server that greets its visitors. Run it with `podling deploy examples/greeter`."""

import os
import signal
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

GREETING = "Hello"


class Greeter(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        name = self.path.strip("/") or "world"
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; charset=utf-8")
        self.end_headers()
        self.wfile.write(f"{GREETING}, {name}!\n".encode())


signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # This is how a pod is asked to stop.
ThreadingHTTPServer(("0.0.0.0", int(os.environ["PORT"])), Greeter).serve_forever()
