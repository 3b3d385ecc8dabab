"""The annotations that give Services and NetworkPolicies the network of a compose file."""

import asyncio
import contextlib
import json
import os
import socket
from collections.abc import Iterator

import pytest

from podling.cluster.identity import tls
from podling.cluster.layout import ADMIN
from podling.kube.client.client import Client
from podling.kube.client.http_transport import HttpTransport
from podling.kube.objects.service_annotations import ALIASES, ALL_PORTS, FALLBACK, HOST_PORTS
from podling.launcher.host_ports import host_port_problems
from tests.e2e.echo_pods import REACH, ask, echo_pod, service
from tests.e2e.policy_network import Network, running
from tests.e2e.policy_objects import NO, PORT, YES, peers
from tests.e2e.web_pods import get, web
from tests.ports import free_ports
from tests.proxy.policy.objects import named, policy
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.ci]


@pytest.fixture(scope="module", params=["auto", "loopback"])
def cluster(request) -> Iterator[Network]:
    yield from running(request.param)


@pytest.fixture
def net(cluster):
    yield cluster
    cluster.kubectl("delete", "networkpolicies", "--all")
    cluster.kubectl("delete", "services", "-l", "annotated")


def annotated(obj, annotations):
    obj["metadata"] |= {"annotations": annotations, "labels": {"annotated": ""}}
    return obj


def published(name, pod, *entries):
    made = annotated(service(name, PORT, selector={"name": pod}), {HOST_PORTS: ",".join(entries)})
    made["metadata"]["namespace"] = "default"
    return made


def problems(net, made):
    async def asking():
        launcher = net.cluster.launcher
        context = tls.client_context(launcher.layout, ADMIN)
        transport = HttpTransport([launcher.load().api_url], context)
        try:
            return await host_port_problems(Client(transport, user_agent="test"), made, 30)
        finally:
            await transport.close()

    return asyncio.run(asking())


def test_pods_reach_unlisted_ports_under_each_name_as_far_as_policies_allow(net):
    annotations = {ALL_PORTS: "true", ALIASES: "My_Mail,mail.local,no good"}
    net.create(annotated(service("mail", 8025, selector={"name": "b"}), annotations))
    for caller in ("a", "shared"):
        net.expect(caller, {f"{name}:{PORT}": YES for name in ("mail", "my_MAIL", "mail.local")})
        assert net.reach(caller, "mail:19999") == [NO], "that port is on localhost"
    net.expect_event("mail", "InvalidAnnotation", '"no good"')
    net.create(policy("from-a", named("b"), ingress=[{"from": peers("a")}]))
    net.expect("shared", {f"mail:{PORT}": NO})
    net.expect("a", {f"mail:{PORT}": YES})
    net.kubectl("annotate", "service/mail", f"{ALL_PORTS}-")
    net.expect("a", {f"mail:{PORT}": NO})


def test_a_fallback_keeps_other_namespaces_out_and_reopens_nothing(net):
    net.kubectl("create", "namespace", "other")
    stranger = echo_pod("stranger", "node-1", PORT)
    stranger["metadata"]["namespace"] = "other"
    rules = [{"from": [{"podSelector": {}}]}, {"ports": [{"port": PORT, "protocol": "UDP"}]}]
    net.create(annotated(policy("project", {}, ingress=rules), {FALLBACK: "true"}), stranger)
    net.kubectl("-n", "other", "wait", "--for=condition=Ready", "pod/stranger", "--timeout=60s")
    call = ("-n", "other", "exec", "stranger", "--", "python3", "-Sc", REACH)
    assert net.kubectl(*call, net.at["b"], net.at["service/b"]).splitlines() == ["no yes"] * 2
    net.expect("shared", {"b": YES, "service/b": YES})
    assert ask(net.at["service/b"].split(":")[0], PORT).startswith("b ")
    assert "NetworkPolicyBestEffort" not in json.dumps(
        [each for each in net.all("events") if each["involvedObject"]["name"] == "shared"]
    )
    net.create(policy("own", named("b"), ingress=[{"from": peers("a")}]))
    net.expect("shared", {"b": NO, "service/b": NO, "a": YES})
    why = net.podling("network", "explain", "shared", f"b:{PORT}", fails=True)
    assert "by default/own, and no rule" in why


def test_a_host_port_waits_for_a_program_and_for_an_older_service(net):
    with socket.create_server(("", 0), reuse_port=True) as program:
        port = program.getsockname()[1]
        first = published("first", "b", *(f"127.0.0.1:{port}:{PORT}/{p}" for p in ("TCP", "UDP")))
        net.create(first)
        assert f"(PID {os.getpid()}) has it" in problems(net, first)[port]
        net.expect_event("first", "HostPortNotServed", f":{port}/TCP is not served")
    eventually(lambda: not problems(net, first), 30, lambda: "the port")
    for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        name, caller = ask("127.0.0.1", port, kind).split()
        assert (name, caller == "127.0.0.1") == ("b", False)
    if socket.has_dualstack_ipv6():
        with socket.create_connection(("::1", port), 5) as client:
            assert client.recv(99).startswith(b"b ")
    second = published("second", "a", f"0.0.0.0:{port}:{PORT}/TCP")
    net.create(second)
    assert "the Service default/first has it" in problems(net, second)[port]
    net.kubectl("delete", "service/first")
    eventually(lambda: ask("127.0.0.1", port).startswith("a "), 30, lambda: "the other Service")


def test_a_host_port_may_have_the_pods_number_but_obeys_pod_security(net):
    made = published("same", "b", f"0.0.0.0:{PORT}:{PORT}/TCP")
    net.create(made, annotated(policy("closed", {}, ingress=[]), {FALLBACK: "true"}))
    assert problems(net, made) == {}
    eventually(lambda: ask("127.0.0.1", PORT).startswith("b "), 30, lambda: "an answer")
    label = "pod-security.kubernetes.io/enforce"
    net.kubectl("label", "namespace/default", f"{label}=baseline")
    try:
        net.expect_event("same", "HostPortNotServed", "forbids host ports")
        assert ask("127.0.0.1", PORT) == "ConnectionRefusedError"
    finally:
        net.kubectl("label", "namespace/default", f"{label}-")


def test_a_host_port_refuses_nobody_during_a_rollout_under_a_closed_policy(net):
    (port,) = free_ports(1)
    site, entrance = web(replicas=1)
    closed = annotated(policy("closed", {}, ingress=[]), {FALLBACK: "true"})
    net.create(closed, site, annotated(entrance, {HOST_PORTS: f"127.0.0.1:{port}:80/TCP"}))
    try:
        net.kubectl("rollout", "status", "deployment/web", "--timeout=60s")
        eventually(lambda: get("127.0.0.1", port, "any").startswith("200 1"), 30, lambda: "a page")
        (name,) = (e["metadata"]["name"] for e in net.all("pods") if "web" in e["metadata"]["name"])
        assert net.kubectl("get", "--raw", f"/api/v1/namespaces/default/pods/{name}:80/proxy/")
        with net.cluster.port_forward(f"pod/{name}", 80, namespace="default") as forwarded:
            assert get("127.0.0.1", forwarded, "any").startswith("200 1")
        net.kubectl("set", "env", "deployment/web", "VERSION=2")
        while True:
            with contextlib.suppress(ConnectionResetError):  # The server exits amid a request.
                if get("127.0.0.1", port, "any").startswith("200 2"):
                    break
    finally:
        net.kubectl("delete", "deployment/web")
