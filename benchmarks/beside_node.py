"""Benchmark strict and default nodes beside a real kubelet, containerd and kube-proxy, in turns.

    KUBERNETES_PROGRAMS=DIR python -m benchmarks.beside_node [--rounds 5]

It needs root and the programs of tests/twin/nodes. Each round has a new cluster. Memory is the
proportional set size of the node's programs, without the control plane and the pods' own commands.
"""

import argparse
import shlex
import statistics
import time

from benchmarks.measuring import memory, report
from tests.twin.nodes import image, sides
from tests.twin.nodes.machine import shell

PODS = 50
SIDES = {"real": sides.REAL, "strict": sides.STRICT, "root": "", "user": sides.DEFAULT}
"""The last two are the default clusters of root and of an ordinary user."""
NODE_PROGRAMS = "^(podling: (node-|fork)|[^ ]*(kubelet|containerd|kube-proxy|coredns))"
SERVER = """
import socket
server = socket.create_server(("", 8000))
while True:
    with server.accept()[0] as peer:
        while peer.recv(1):
            peer.send(b"x")
"""
CLIENT = """
import socket, sys, time
trips, connections = map(int, sys.argv[1:3])
for address in sys.argv[3:] * 15:
    began = time.perf_counter()
    for _ in range(connections):
        with socket.create_connection((address, 8000)) as peer:
            for _ in range(trips):
                peer.send(b"x")
                peer.recv(1)
    print((time.perf_counter() - began) / connections / trips * 1e6)
"""


def measure() -> dict[str, float]:
    run = f"--image {image.NAME}:plain"
    shell(f"kubectl run server {run} --command -- python3 -c {shlex.quote(SERVER)}", seconds=60)
    shell(f"kubectl run client {run} --command -- sleep 999; kubectl expose pod server --port 8000")
    shell("kubectl wait pod --all --for condition=Ready --timeout 2m")
    pod = shell("kubectl get pod server -o jsonpath={.status.podIP}")
    service = shell("kubectl get service server -o jsonpath={.spec.clusterIP}")
    client = f"kubectl exec client -- python3 -c {shlex.quote(CLIENT)}"
    shell(f"{client} 1 1 {service}", seconds=60)
    found = {}
    for work, counts in (("round trip", "1000 1"), ("new connection", "1 100")):
        times = list(map(float, shell(f"{client} {counts} {pod} {service}").split()))
        through = statistics.median(times[1::2])
        found[f"{work}, µs"] = through
        found[f"{work} / direct call"] = through / statistics.median(times[::2])
    began = time.monotonic()
    shell(f"kubectl create deployment many {run} --replicas {PODS} -- sleep 999")
    shell("kubectl rollout status deployment many --timeout 5m")
    found[f"{PODS} pods until Ready, s"] = time.monotonic() - began
    pids = shell(f"pgrep -f '{NODE_PROGRAMS}'").split()
    return found | {"memory with them, MB": sum(memory(int(each))[0] for each in pids)}


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=5)
    rounds = range(parser.parse_args().rounds)
    results = [{side: sides.call(SIDES[side], measure) for side in SIDES} for _ in rounds]
    for name in results[0]["real"]:
        for side in SIDES:
            report(f"{side}: {name}", [each[side][name] for each in results], "")
            if side != "real":
                report("  ratio", [each[side][name] / each["real"][name] for each in results], "")


if __name__ == "__main__":
    main()
