"""The program of both services of the project in `shop`. It runs in a pod, without Podling.

`GET /` returns index.html. `POST /orders/N` stores an order, and `GET /orders` lists them. The
service `store` keeps the orders in its volume, and `web` passes those requests on to it.
"""

import os
import signal
import socket
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

PORT = 8000
ORDERS = Path("/data/orders")
# Like nginx, it looks up its backend once, so a slow name server does not fail a request.
STORE = socket.gethostbyname(os.environ["STORE"]) if "STORE" in os.environ else None


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/":
            self._answer(Path("index.html").read_bytes())
        elif STORE:
            self._ask_store()
        else:
            self._answer(ORDERS.read_bytes())

    def do_POST(self):
        if STORE:
            self._ask_store()
            return
        with ORDERS.open("a") as orders:
            print(self.path.removeprefix("/orders/"), file=orders)
        self._answer(b"stored\n")

    def _ask_store(self):
        request = urllib.request.Request(f"http://{STORE}:{PORT}{self.path}", method=self.command)
        with urllib.request.urlopen(request) as response:
            self._answer(response.read())

    def _answer(self, body):
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    ThreadingHTTPServer(("0.0.0.0", PORT), Handler).serve_forever()
