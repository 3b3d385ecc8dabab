"""A program for pods, which serves or calls ports over both TCP and UDP.

peer.py serve NAME PORT,...             answers with NAME
peer.py call SECONDS PORT,... HOST...   prints who has answered each call, as JSON
peer.py api                             prints the API's versions, as an in-cluster client
"""

import contextlib
import itertools
import json
import os
import socket
import socketserver
import ssl
import sys
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PROTOCOLS = {"tcp": socket.SOCK_STREAM, "udp": socket.SOCK_DGRAM}
ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")


def serve(name, ports):
    def answer_connection(connection, *_):
        with contextlib.suppress(OSError):
            connection.recv(65536)
            connection.sendall(f"HTTP/1.0 200 OK\r\n\r\n{name}\n".encode())

    def answer_datagram(request, caller, server):
        server.socket.sendto(name.encode(), caller)

    socketserver.ThreadingTCPServer.allow_reuse_address = True
    servers = []
    for port in map(int, ports.split(",")):
        servers.append(socketserver.UDPServer(("", port), answer_datagram))
        servers.append(socketserver.ThreadingTCPServer(("", port), answer_connection))
    for server in servers:
        threading.Thread(target=server.serve_forever, args=[None]).start()
    threading.Event().wait()


def call(seconds, ports, *hosts):
    def answer(target):
        protocol, host, port = target
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        with socket.socket(family, PROTOCOLS[protocol]) as client:
            client.settimeout(float(seconds))
            try:
                client.connect((host, int(port)))
                client.send(b"GET / HTTP/1.0\r\n\r\n")
                return client.recv(65536).decode().strip().rpartition("\n")[2] or "nobody"
            except socket.gaierror:
                return "unknown name"
            except OSError:
                return "nobody"

    targets = list(itertools.product(PROTOCOLS, hosts, ports.split(",")))
    with ThreadPoolExecutor(len(targets)) as pool:
        return dict(zip(map(" ".join, targets), pool.map(answer, targets), strict=True))


def api():
    context = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
    headers = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}"}

    def version(host):
        request = urllib.request.Request(f"https://{host}/api", headers=headers)
        with urllib.request.urlopen(request, context=context, timeout=30) as response:
            return json.load(response)["versions"][0]

    by_variables = "{KUBERNETES_SERVICE_HOST}:{KUBERNETES_SERVICE_PORT}".format_map(os.environ)
    return {host: version(host) for host in ("kubernetes.default", by_variables)}


if __name__ == "__main__":
    json.dump({"serve": serve, "call": call, "api": api}[sys.argv[1]](*sys.argv[2:]), sys.stdout)
