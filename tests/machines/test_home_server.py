"""An ordinary user's Ingress behind another proxy, its certificates, and a shared address."""

import json
import time

import pytest

from tests import manifests
from tests.machines.lan import USER, until
from tests.proxy.certificates import secret, self_signed
from tests.proxy.ingress.objects import ingress

pytestmark = [pytest.mark.ci_root, pytest.mark.e2e]

DAY = 86400
LIVES = {"gone": (-90, -1), "soon": (-77, 13), "later": (-75, 15), "brief": (-4, 2)}
"""The days at which each certificate begins and ends."""
SERVER = """
import socket, threading, wsgiref.simple_server as web
threading.Thread(target=web.make_server("", 8053, web.demo_app).serve_forever).start()
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 8053))
while True:
    udp.sendto(b"answered", udp.recvfrom(9)[1])
"""


def service(protocol, **spec):
    ports = [{"port": 80, "targetPort": 8053, "protocol": protocol}]
    metadata = {"name": protocol.lower(), "annotations": {"metallb.io/allow-shared-ip": "web"}}
    spec |= {"type": "LoadBalancer", "selector": {"app": "web"}, "ports": ports}
    return {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec}


@pytest.mark.parametrize("lan", [USER], indirect=True)
def test_a_pod_sees_the_client_shares_an_address_and_status_names_certificates(lan):
    machine = lan[1]
    machine("podling up --replicas 1 --nodes 1 --ingress-ports 8080,8443 --trusted-proxy 127.0.0.1")
    now = time.time()
    objects = [
        secret(name, self_signed("shop", since=now + since * DAY, until=now + end * DAY))
        for name, (since, end) in LIVES.items()
    ]
    tls = [{"secretName": name} for name in ("absent", "empty", *LIVES)]
    pod = manifests.pod(
        "web", labels={"app": "web"}, image="python", command=["python", "-c", SERVER]
    )
    until(machine, "podling kubectl get ingressclass -o name", "podling")
    machine.apply(
        *objects, secret("empty", {}), pod, service("TCP"), ingress("web", "/ tcp", tls=tls)
    )
    until(machine, "curl -s -H X-Forwarded-For:192.0.2.1 127.0.0.1:8080", "192.0.2.1")

    found = json.loads(machine("podling status -o json"))["expiring_certificates"]
    assert {each["secret"]: each["expired"] for each in found} == {
        "default/gone": True,
        "default/soon": False,
    }
    assert f"default/soon expires at {found[1]['not_after']}" in machine("podling status")

    address = machine("podling kubectl get service tcp -o jsonpath={.status..ip}")
    machine.apply(service("UDP", loadBalancerIP=address))
    until(machine, f"curl -s {address}:10080", "Hello world")
    machine("podling kubectl wait service/udp --for=jsonpath={.status..ip}")
    machine("podling kubectl delete service tcp")
    ask = f"exec <>/dev/udp/{address}/10080; echo >&0; timeout 2 head -c 8"
    until(machine, f"bash -c '{ask}'", "answered")
