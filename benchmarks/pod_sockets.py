#!/usr/bin/env python3
"""Benchmark socket calls in a pod on the loopback network, relative to those outside a pod.

benchmarks/pod_sockets.py [--rounds 5]
"""

import argparse
import subprocess
import sys

from measuring import fresh_cluster, report

PROGRAM = """
import socket, sys, timeit
server = socket.create_server(("127.0.0.1", 0))
listening = server.getsockname()
client = socket.create_connection(listening)
client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
peer = server.accept()[0]
sender, receiver = (socket.socket(type=socket.SOCK_DGRAM) for _ in range(2))
receiver.bind(("127.0.0.1", 0))
address = "127.0.0.1", receiver.getsockname()[1]
print(min(timeit.repeat(sys.argv[1], number=200, repeat=20, globals=globals())) / 200 * 1e6)
"""
WORK = {
    "TCP sendmsg and recvmsg": "client.sendmsg([b'x']); peer.recvmsg(1)",
    "TCP connection": "socket.create_connection(listening).close(); server.accept()[0].close()",
    "UDP datagram": "sender.sendto(b'x', address); receiver.recvfrom(1)",
}


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=5, help="turns of each side")
    rounds = parser.parse_args().rounds
    with fresh_cluster(1, 1, network="loopback") as cluster:
        cluster.kubectl("run", "pod", "--image=python", "--command", "--", "sleep", "3600")
        cluster.kubectl("wait", "--for=condition=Ready", "pod/pod", "--timeout=100s")
        for name, work in WORK.items():
            command = [sys.executable, "-c", PROGRAM, work]
            inside = []
            outside = []
            for _ in range(rounds):
                inside.append(float(cluster.kubectl("exec", "pod", "--", *command)))
                outside.append(float(subprocess.check_output(command)))
            report(f"{name}, in a pod", inside, "µs")
            report(f"{name}, outside", outside, "µs")
            report(f"{name}, ratio", [a / b for a, b in zip(inside, outside, strict=True)], "")


if __name__ == "__main__":
    main()
