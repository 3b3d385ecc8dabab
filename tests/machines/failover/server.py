"""The site of `project`. It runs in a pod, without Podling.

`POST /N` stores an upload, counts it in Redis, and commits its number. It has one connection to
PostgreSQL, without a timeout, so it hangs for good unless that is reset when the primary is lost.
"""

import os
import signal
import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pg8000.exceptions
import pg8000.native

CONNECT_SECONDS = 2


class Database:
    def __init__(self):
        self._lock = threading.Lock()
        self._connection = None

    def run(self, sql):
        if not self._lock.acquire(timeout=CONNECT_SECONDS):
            raise TimeoutError("the connection is busy")
        try:
            connection, self._connection = self._connection or self._connect(), None
            connection.run(sql)
            self._connection = connection
        finally:
            self._lock.release()

    def _connect(self):
        stream = socket.create_connection(("db", 5432), CONNECT_SECONDS)
        login = {"password": os.environ["POSTGRES_PASSWORD"], "ssl_context": False}
        connection = pg8000.native.Connection("postgres", sock=stream, **login)
        connection.run("create table if not exists uploads (number bigint primary key)")
        stream.settimeout(None)
        return connection


class Handler(BaseHTTPRequestHandler):
    database = Database()

    def do_GET(self):
        self._answer(200)

    def do_POST(self):
        number = int(self.path[1:])
        try:
            Path(f"/uploads/{number}").write_bytes(os.urandom(2000))
            with socket.create_connection(("cache", 6379), CONNECT_SECONDS) as cache:
                cache.sendall(b"INCR uploads\r\n")
                if not cache.recv(100).startswith(b":"):
                    raise OSError("Redis has not counted")
            self.database.run(f"insert into uploads values ({number})")
        except (OSError, pg8000.exceptions.Error) as error:
            self.log_error("%r", error)
            self._answer(503)
        else:
            self._answer(200)

    def log_request(self, *_):
        """Only errors are logged."""

    def _answer(self, status):
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    ThreadingHTTPServer(("0.0.0.0", 8000), Handler).serve_forever()
