"""The programs that write to volumes in `volume_copies.py`, and the client of one of them.

python benchmarks/volume_pods.py busy FOLDER ... | site PORT | visit PORT SECONDS
"""

import http.client
import itertools
import os
import signal
import sqlite3
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

REQUESTS_A_SECOND = 200
UPLOAD_BYTES = 20_000


def busy(*folders: str) -> None:
    """Keep a child writing in each directory. Like a shim, their parent has only one thread."""
    parent = os.getpid()
    for folder in folders:
        os.chdir(folder)
        if not os.fork():
            keep_writing(parent)
            return
    signal.pause()


def keep_writing(parent: int) -> None:
    """Append to a log and replace a small file, five times a second."""
    with open("log", "ab", buffering=0) as log:
        while os.getppid() == parent:
            log.write(b"%99d\n" % time.time_ns())
            Path("state.new").write_bytes(os.urandom(1000))
            os.rename("state.new", "state")
            time.sleep(0.2)


def site(port: str) -> None:
    """Store each upload in a file, and its name in SQLite, both durably."""
    database = sqlite3.connect("db", autocommit=True)
    database.executescript("pragma journal_mode=wal; create table uploads(name)")
    numbers = itertools.count()

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            number = next(numbers)
            os.makedirs(str(number // 1000), exist_ok=True)
            with open(name := f"{number // 1000}/{number}", "wb", buffering=0) as file:
                file.write(self.rfile.read(UPLOAD_BYTES))
                os.fsync(file.fileno())
            database.execute("insert into uploads values (?)", [name])
            self.send_response_only(204)
            self.end_headers()

    HTTPServer(("127.0.0.1", int(port)), Handler).serve_forever()


def visit(port: str, seconds: str) -> None:
    """Upload at a fixed rate, and print the seconds from when each was due to its response."""
    connection, body = http.client.HTTPConnection("127.0.0.1", int(port)), os.urandom(UPLOAD_BYTES)
    began, latencies = time.monotonic(), []
    for number in range(int(float(seconds) * REQUESTS_A_SECOND)):
        due = began + number / REQUESTS_A_SECOND
        time.sleep(max(0, due - time.monotonic()))
        connection.request("POST", "/", body)
        connection.getresponse().read()
        latencies.append(time.monotonic() - due)
    print(*latencies)


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
