"""Benchmark pod-to-pod traffic across machines against iperf3 and a ping-pong between them.

    python -m benchmarks.network [RATE]

The machines are network namespaces, so this needs root, iproute2, iptables and iperf3. RATE is the
speed of the link between them in tc syntax (default 1gbit). With `none` it is unlimited.
"""

import json
import shlex
import statistics
import sys
import tempfile
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from tests.machines.lan import Lan
from tests.machines.pod_traffic import LIKE_A_CLOUD, deploy, in_pod

WAYS = {"routes": "auto", "VXLAN": "auto", "TLS link": "loopback"}
ROUNDS = 3
SERVER = """
import socket, subprocess, sys
subprocess.Popen(["iperf3", "--server", "--bind", sys.argv[1]], stdout=subprocess.DEVNULL)
server = socket.create_server((sys.argv[1], 5202))
while True:
    with server.accept()[0] as client:
        while data := client.recv(100):
            client.send(data)
"""
CLIENT = """
import json, socket, subprocess, sys, time
peer, times = socket.create_connection((sys.argv[1], 5202)), []
for _ in range(2000):
    start = time.perf_counter()
    peer.send(bytes(64)), peer.recv(100)
    times.append(time.perf_counter() - start)
report = json.loads(subprocess.check_output(["iperf3", "-JR", "-t2", "-c", sys.argv[1]]))
print([report["end"]["sum_received"]["bits_per_second"] / 1e9, sorted(times)[1000] * 1000])
"""


def server(name: str, node: str, **spec: object) -> dict[str, object]:
    container = {
        "name": "c",
        "image": "host",
        "command": ["python3", "-c", SERVER, "$(ADDRESS)"],
        "env": [{"name": "ADDRESS", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}],
        "readinessProbe": {"tcpSocket": {"port": 5202}, "periodSeconds": 1},
    }
    spec |= {"nodeName": node, "containers": [container]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def medians(run: Callable[[], str]) -> list[float]:
    """Return the median throughput in Gbit/s and the median round-trip time in milliseconds."""
    rounds = [json.loads(run()) for _ in range(ROUNDS)]
    return [statistics.median(column) for column in zip(*rounds, strict=True)]


def measure(lan: Lan, way: str, wire: str) -> None:
    if way == "VXLAN":
        lan[2].root(LIKE_A_CLOUD)
    if wire != "none":
        lan[2].root(f"tc qdisc add dev eth0 root tbf rate {wire} burst 1mb latency 20ms")
    one, two = lan.cluster("node", options=f"--network {WAYS[way]}")
    machine = server("machine", "node-vm2", hostNetwork=True)
    pods = deploy(one, server("a", "node-vm1"), server("b", "node-vm2"), machine)
    rate, trip = medians(lambda: in_pod(one, "a", CLIENT, pods["b"])[0])
    bare_rate, bare_trip = medians(lambda: one(shlex.join(["python3", "-c", CLIENT, two.address])))
    print(
        f"{way:<9} {rate:6.2f} of {bare_rate:6.2f} Gbit/s = {rate / bare_rate:.2f} (goal 0.7)   "
        f"round trip {trip - bare_trip:+.3f} ms (goal 0.3)",
        flush=True,
    )


def main() -> None:
    for way in WAYS:
        with tempfile.TemporaryDirectory() as folder, closing(Lan(Path(folder))) as lan:
            measure(lan, way, sys.argv[1] if sys.argv[1:] else "1gbit")


if __name__ == "__main__":
    main()
