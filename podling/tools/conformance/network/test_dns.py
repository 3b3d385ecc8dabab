"""Cluster DNS: resolving the names of Services and pods from inside a pod."""

import pytest

from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.containers import log, output, start
from podling.tools.conformance.services import service, services
from podling.tools.conformance.workloads import container, pod

DOMAIN = "cluster.local."

LOOK_UP = """
import socket, sys

KINDS = {"A": 1, "CNAME": 5, "PTR": 12, "SRV": 33}
name, kind = sys.argv[1:]
config = [line.split() for line in open("/etc/resolv.conf") if line.strip()]
server = next(words[1] for words in config if words[0] == "nameserver"), 53
search = [suffix for words in config if words[0] == "search" for suffix in words[1:]]

def read(message, at):
    '''A name, and where it ends.'''
    parts = []
    while size := message[at]:
        if size >= 192:
            return parts + read(message, (size & 63) << 8 | message[at + 1])[0], at + 2
        parts.append(message[at + 1 : at + 1 + size].decode())
        at += 1 + size
    return parts, at + 1

def ask(name, transport):
    question = b"".join(bytes([len(part)]) + part.encode() for part in name.strip(".").split("."))
    question = bytes([7, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]) + question + bytes([0, 0, KINDS[kind], 0, 1])
    with socket.socket(type=transport) as out:
        out.settimeout(3)
        out.connect(server)
        if transport == socket.SOCK_DGRAM:
            out.send(question)
            message = out.recv(65535)
        else:
            out.sendall(len(question).to_bytes(2, "big") + question)
            with out.makefile("rb") as file:
                message = file.read(int.from_bytes(file.read(2), "big"))
    at, found = len(question), []
    for _ in range(int.from_bytes(message[6:8], "big")):
        _, at = read(message, at)
        if message[at + 1] == KINDS[kind]:
            start, size = at + 10, int.from_bytes(message[at + 8 : at + 10], "big")
            if kind == "A":
                found.append(socket.inet_ntoa(message[start : start + 4]))
            else:
                port = [str(int.from_bytes(message[start + 4 : start + 6], "big"))] if kind == "SRV" else []
                found.append(":".join([".".join(read(message, start + 6 * len(port))[0]) + ".", *port]))
        at += 10 + int.from_bytes(message[at + 8 : at + 10], "big")
    return sorted(found)

for suffix in [""] if name.endswith(".") else search:
    full = name + "." + suffix
    answers = ask(full, socket.SOCK_DGRAM)
    assert answers == ask(full, socket.SOCK_STREAM)
    if answers:
        print(*answers)
        break
"""
"""A script like `dig +short +search`, over UDP and TCP, for nodes without dig.

A name that ends with a dot is fully qualified.
"""


def check(kube: Client, namespace: str, name: str, kind: str, *wanted: str) -> None:
    """Wait until a DNS lookup from a pod returns exactly the `wanted` records."""
    command = container() | {"command": ["python3", "-c", LOOK_UP, name, kind]}
    eventually(
        lambda: output(kube, namespace, command).split() == sorted(wanted),
        f"{kind} {name}: {wanted}",
        within=60,
    )


def serve(kube: Client, namespace: str, **spec: object) -> tuple[str, str]:
    """Create the Services `headless` and `plain` with one pod. Return its IP and `plain`'s cluster
    IP.
    """
    ports = [{"name": "http", "port": 8000}]
    kube.create(
        services(namespace), service("headless", {"app": "a"}, ports=ports, clusterIP="None")
    )
    plain = kube.create(services(namespace), service("plain", {"app": "a"}, ports=ports))
    found = start(kube, namespace, "a", pod(**spec), labels={"app": "a"})
    return found["status"]["podIP"], plain["spec"]["clusterIP"]


@pytest.mark.upstream(
    "[sig-network] DNS should provide DNS for the cluster [Conformance]", needs="N"
)
def test_cluster(kube: Client, namespace: str) -> None:
    address = kube.get("/api/v1/namespaces/default/services/kubernetes")["spec"]["clusterIP"]
    check(kube, namespace, f"kubernetes.default.svc.{DOMAIN}", "A", address)


@pytest.mark.upstream(
    "[sig-network] DNS should provide /etc/hosts entries for the cluster [Conformance]", needs="N"
)
def test_own_name(kube: Client, namespace: str) -> None:
    spec = pod(container("cat /etc/hosts; sleep 3600"), hostname="querier", subdomain="sub")
    address = start(kube, namespace, "a", spec)["status"]["podIP"]
    wanted = [address, f"querier.sub.{namespace}.svc.{DOMAIN}"[:-1], "querier"]
    eventually(
        lambda: wanted in [line.split() for line in log(kube, namespace, "a").splitlines()],
        f"{wanted}",
    )


@pytest.mark.upstream("[sig-network] DNS should provide DNS for services [Conformance]", needs="N")
def test_services(kube: Client, namespace: str) -> None:
    address, plain = serve(kube, namespace, hostname="querier", subdomain="headless")
    full = f"{namespace}.svc.{DOMAIN}"
    check(kube, namespace, f"headless.{full}", "A", address)
    check(kube, namespace, f"plain.{full}", "A", plain)
    check(kube, namespace, f"_http._tcp.headless.{full}", "SRV", f"querier.headless.{full}:8000")
    check(kube, namespace, f"_http._tcp.plain.{full}", "SRV", f"plain.{full}:8000")
    check(
        kube,
        namespace,
        ".".join(reversed(plain.split("."))) + ".in-addr.arpa.",
        "PTR",
        f"plain.{full}",
    )


@pytest.mark.upstream(
    "[sig-network] DNS should resolve DNS of partial qualified names for services [LinuxOnly] [Conformance]",
    needs="N",
)
def test_short_names(kube: Client, namespace: str) -> None:
    address, plain = serve(kube, namespace)
    for name in ("headless", f"headless.{namespace}", f"headless.{namespace}.svc"):
        check(kube, namespace, name, "A", address)
        check(kube, namespace, name.replace("headless", "plain"), "A", plain)
    check(
        kube,
        namespace,
        f"_http._tcp.plain.{namespace}.svc",
        "SRV",
        f"plain.{namespace}.svc.{DOMAIN}:8000",
    )


@upstream_cases(
    "name",
    (
        "[sig-network] DNS should provide DNS for pods for Hostname [Conformance]",
        "querier.headless",
    ),
    (
        "[sig-network] DNS should provide DNS for pods for Subdomain [Conformance]",
        "headless",
    ),
    needs="N",
)
def test_name_of_a_pod(kube: Client, namespace: str, name: str) -> None:
    address, _ = serve(kube, namespace, hostname="querier", subdomain="headless")
    check(kube, namespace, f"{name}.{namespace}.svc.{DOMAIN}", "A", address)


@pytest.mark.upstream(
    "[sig-network] DNS should provide DNS for ExternalName services [Conformance]", needs="N"
)
def test_external_name(kube: Client, namespace: str) -> None:
    full = f"svc.{namespace}.svc.{DOMAIN}"
    outside: Json = {"type": "ExternalName", "externalName": "foo.example.com"}
    kube.create(services(namespace), {"metadata": {"name": "svc"}, "spec": outside})
    check(kube, namespace, full, "CNAME", "foo.example.com.")
    kube.patch(f"{services(namespace)}/svc", {"spec": {"externalName": "bar.example.com"}})
    check(kube, namespace, full, "CNAME", "bar.example.com.")
    spec = {**service("svc")["spec"], "type": "ClusterIP", "externalName": None}
    check(
        kube,
        namespace,
        full,
        "A",
        kube.patch(f"{services(namespace)}/svc", {"spec": spec})["spec"]["clusterIP"],
    )


@pytest.mark.upstream(
    "[sig-network] DNS should support configurable pod DNS nameservers [Conformance]", needs="R"
)
def test_own_configuration(kube: Client, namespace: str) -> None:
    config = {"nameservers": ["1.1.1.1"], "searches": ["resolv.conf.local"]}
    said = output(
        kube, namespace, container("cat /etc/resolv.conf"), dnsPolicy="None", dnsConfig=config
    )
    assert {"nameserver 1.1.1.1", "search resolv.conf.local"} <= {
        line.strip() for line in said.splitlines()
    }
