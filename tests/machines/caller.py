"""The program of pods that answer with their name, and call others when a test tells them to.

Without arguments it serves PORT. With them it makes one call, and prints the result as JSON.
"""

import json
import os
import signal
import socket
import socketserver
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

PORT = 7000
CONNECTIONS = 24
"""Enough that some would reach each of three nodes, if they were divided at random."""
QUESTION = b"GET / HTTP/1.1\r\nHost: shop\r\n\r\n"
kept = {}


def outcomes(attempt, subjects):
    """The distinct results of an attempt on each subject: names, `silence` and `error`."""

    def outcome(subject):
        try:
            return attempt(subject)
        except TimeoutError:
            return "silence"
        except OSError:
            return "error"

    with ThreadPoolExecutor(CONNECTIONS) as pool:
        return sorted(set(pool.map(outcome, subjects)))


def ask(connection):
    connection.send(QUESTION)
    _, found, rest = connection.recv(4096).decode().lower().partition("x-pod: ")
    return rest.split()[0] if found else "error"


def call(host, seconds=30, port=PORT):
    """Ask on new connections, half of them UDP unless the port is another."""

    def attempt(number):
        is_udp = number % 2 and port == PORT
        with socket.socket(type=socket.SOCK_DGRAM if is_udp else socket.SOCK_STREAM) as connection:
            connection.settimeout(seconds)
            connection.connect((host, port))
            return ask(connection)

    return outcomes(attempt, range(CONNECTIONS))


def keep(host):
    kept[host] = [socket.create_connection((host, PORT), 30) for _ in range(CONNECTIONS)]
    return reuse(host)


def reuse(host, seconds=30):
    for connection in kept[host]:
        connection.settimeout(seconds)
    return outcomes(ask, kept[host])


def tell(pod, *order):
    """Have the pod at that address run one of these functions."""
    with socket.create_connection((pod, PORT), 90) as connection:
        connection.sendall(json.dumps(order).encode() + b"\n")
        return json.loads(connection.makefile().readline())


def obey(order):
    name, *arguments = json.loads(order)
    return json.dumps(globals()[name](*arguments))


def answer(handler):
    for line in handler.rfile:
        if line.startswith(b"["):
            handler.wfile.write(obey(line).encode() + b"\n")
        elif line == b"\r\n":
            handler.wfile.write(b"HTTP/1.1 204 OK\r\nX-Pod: %b\r\n\r\n" % os.environb[b"NAME"])


class Stream(socketserver.StreamRequestHandler):
    handle = answer


class Datagram(socketserver.DatagramRequestHandler):
    handle = answer


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128


if __name__ == "__main__" and sys.argv[1:]:
    sys.stdout.write(obey(sys.argv[1]))
elif __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    threading.Thread(target=socketserver.UDPServer(("", PORT), Datagram).serve_forever).start()
    Server(("", PORT), Stream).serve_forever()
