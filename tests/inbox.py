"""A server that stands in for a chat's webhook and for a service that expects heartbeats."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

SECRET = "s3cret-part"


class Inbox(ThreadingHTTPServer):
    """It listens in the network namespace of the thread that makes it."""

    def __init__(self, address: str = "127.0.0.1") -> None:
        super().__init__((address, 0), _Handler)
        self.url = f"http://{address}:{self.server_port}/{SECRET}"
        self.status = 200
        self.messages: list[dict[str, Any]] = []
        self.beats = 0
        self.refused = 0
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def server_bind(self) -> None:
        """The inherited method would look up the address's name."""
        self.socket.bind(self.server_address)
        self.server_port = self.socket.getsockname()[1]

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def told(self) -> list[str]:
        """Return each message in short, such as `+crash:db -late-backup:`."""
        signs = {"firing": "+", "resolved": "-"}
        return [
            " ".join(f"{s}{e['cause']}:{e['name']}" for key, s in signs.items() for e in each[key])
            for each in self.messages
            if not each["test"]
        ]


class _Handler(BaseHTTPRequestHandler):
    server: Inbox

    def do_GET(self) -> None:
        self.server.beats += 1
        self._answer(self.server.status)

    def do_POST(self) -> None:
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status = self.server.status
        if status == 200 and self.headers["Content-Type"] == "application/json":
            self.server.messages.append(message)
        else:
            self.server.refused += 1
        self._answer(status)

    def _answer(self, status: int) -> None:
        self.send_response(status)
        self.send_header("Location", self.server.url)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass
