"""Pods that run peer.py, and their Services."""

from pathlib import Path

from tests.places.servers import PORTS

PEER = ["python", "-c", Path(__file__).with_name("peer.py").read_text()]


def listed(ports):
    return ",".join(map(str, ports))


def service(name, app, ports=PORTS, **spec):
    spec["selector"] = {"app": app}
    spec["ports"] = [
        {"name": f"{protocol.lower()}-{port}", "port": port, "protocol": protocol}
        for port in ports
        for protocol in ("TCP", "UDP")
    ]
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


def pod(name, node, ports=PORTS, **probes):
    """A pod that answers with its name. It stays if its node is late on a busy machine."""
    container = {"name": name, "image": "python", "command": [*PEER, "serve", name, listed(ports)]}
    spec = {
        "containers": [container | probes],
        "nodeName": node,
        "tolerations": [{"operator": "Exists"}],
        "terminationGracePeriodSeconds": 1,
    }
    metadata = {"name": name, "labels": {"app": name}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
