#!/usr/bin/env python3
"""Benchmark a pod's new TCP connections, in turns with another installation of Podling.

    benchmarks/pod_connections.py OTHER/bin/podling [--rounds 9] [--network loopback]

Each turn takes the fastest of many short batches, which other work disturbs least.
"""

import argparse
import contextlib
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from measuring import report

SERVER = """
import socket
server = socket.create_server(("", 7000))
while True:
    server.accept()[0].close()
"""
CLIENT = """
import socket, sys, timeit
address = socket.gethostbyname(sys.argv[1]), 7000
def call():
    with socket.socket() as client:
        client.connect(address)
        client.recv(1)
print(min(timeit.repeat(call, number=10, repeat=100)) / 10 * 1e6)
"""
HOSTS = {"to a pod": "headless", "to a Service": "server"}


@contextlib.contextmanager
def cluster(program: Path, network: str) -> Iterator[Callable[[str], float]]:
    """Yield a function that returns the microseconds of a connection to a host."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as undo:

        def podling(words: str, *more: str) -> str:
            command = ["env", f"PODLING_DIR={folder}", program, *words.split(), *more]
            return subprocess.check_output(command, text=True, stderr=subprocess.DEVNULL)

        undo.callback(podling, "down --purge")
        podling(f"up --replicas 1 --nodes 1 --timings upstream --network {network}")
        for name in ("server", "client"):
            podling(f"kubectl run {name} --image=python --command -- python -c", SERVER)
        podling("kubectl expose pod/server --port=7000")
        podling("kubectl expose pod/server --port=7000 --name=headless --cluster-ip=None")
        podling("kubectl wait --for=condition=Ready pods --all --timeout=100s")
        yield lambda host: float(podling("kubectl exec client -- python -c", CLIENT, host))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("other", type=Path, help="the command `podling` of the other installation")
    parser.add_argument("--rounds", type=int, default=9, help="turns of each side")
    parser.add_argument("--network", default="loopback", help="as for podling up")
    options = parser.parse_args()
    with (
        cluster(Path(sys.executable).with_name("podling"), options.network) as ours,
        cluster(options.other, options.network) as theirs,
    ):
        for what, host in HOSTS.items():
            turns = [(ours(host), theirs(host)) for _ in range(options.rounds)]
            report(f"{what}, here", [own for own, _ in turns], "µs")
            report(f"{what}, ratio", [own / other for own, other in turns], "")


if __name__ == "__main__":
    main()
