"""Reaching Services by name, by cluster IP and by node port, whatever their backends are."""

import pytest

from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.containers import answers, ask, output, server, start
from podling.tools.conformance.placement import nodes, on
from podling.tools.conformance.services import in_slices, service, services
from podling.tools.conformance.workloads import IMAGE, pod


def serve(
    kube: Client, namespace: str, *names: str, ports: tuple[int, ...] = (8080,)
) -> dict[str, str]:
    """Start echo server pods labeled app=a, and return their IPs by name."""
    return {
        name: start(kube, namespace, name, pod(server(*ports)), labels={"app": "a"})["status"][
            "podIP"
        ]
        for name in names
    }


def address_of(kube: Client, node: str) -> str:
    addresses = kube.get(f"/api/v1/nodes/{node}")["status"]["addresses"]
    return next(one["address"] for one in addresses if one["type"] == "InternalIP")


def places(kube: Client, namespace: str, name: str) -> list[str]:
    """Return every URL at which a Service must respond."""
    spec = kube.get(f"{services(namespace)}/{name}")["spec"]
    port = spec["ports"][0]
    found = [f"http://{name}:{port['port']}", f"http://{spec['clusterIP']}:{port['port']}"]
    if spec["type"] == "NodePort":
        found += [f"http://{address_of(kube, node)}:{port['nodePort']}" for node in nodes(kube)[:2]]
    return found


def silent(kube: Client, namespace: str, url: str) -> bool:
    try:
        ask(kube, namespace, url)
    except AssertionError:
        return True
    return False


@pytest.mark.upstream(
    "[sig-network] Services should serve a basic endpoint from pods [Conformance]", needs="N"
)
def test_pods_come_and_go(kube: Client, namespace: str) -> None:
    kube.create(services(namespace), service("svc", {"app": "a"}))
    eventually(lambda: in_slices(kube, namespace, "svc") == set(), "no endpoints yet")
    addresses: dict[str, str] = {}
    for change in ("+first", "+second", "-first", "-second"):
        name = change[1:]
        if change[0] == "+":
            addresses |= serve(kube, namespace, name)
        else:
            kube.delete(f"/api/v1/namespaces/{namespace}/pods/{name}")
            del addresses[name]
        wanted = {(address, 8080) for address in addresses.values()}
        eventually(
            lambda wanted=wanted: in_slices(kube, namespace, "svc") == wanted,
            f"after {change}: {wanted}",
        )
        if addresses:
            answers(kube, namespace, "http://svc:8000", *addresses)


@pytest.mark.upstream(
    "[sig-network] Services should serve multiport endpoints from pods [Conformance]", needs="N"
)
def test_pods_with_different_ports(kube: Client, namespace: str) -> None:
    ports = [
        {"name": name, "port": port, "targetPort": name}
        for name, port in (("one", 8001), ("two", 8002))
    ]
    kube.create(services(namespace), service("svc", {"app": "a"}, ports=ports))
    eventually(lambda: in_slices(kube, namespace, "svc") == set(), "no endpoints yet")
    behind = set()
    for name, port in (("one", 8100), ("two", 8101)):
        spec = pod(server(port, ports=[{"name": name, "containerPort": port}]))
        behind.add(
            (start(kube, namespace, name, spec, labels={"app": "a"})["status"]["podIP"], port)
        )
        eventually(lambda: in_slices(kube, namespace, "svc") == behind, f"{behind}")
    answers(kube, namespace, "http://svc:8001", "one")
    answers(kube, namespace, "http://svc:8002", "two")
    for name, port in (("one", 8100), ("two", 8101)):
        kube.delete(f"/api/v1/namespaces/{namespace}/pods/{name}")
        behind = {place for place in behind if place[1] != port}
        eventually(
            lambda behind=behind: in_slices(kube, namespace, "svc") == behind, f"without {name}"
        )


@pytest.mark.upstream(
    "[sig-network] Services should serve endpoints on same port and different protocols [Conformance]",
    needs="N",
)
def test_one_port_for_two_protocols(kube: Client, namespace: str) -> None:
    both = [
        {"name": name, "port": 8000, "targetPort": 8080, "protocol": name.upper()}
        for name in ("tcp", "udp")
    ]
    urls = ("http://svc:8000", "udp://svc:8000")
    serve(kube, namespace, "a")
    kube.create(services(namespace), service("svc", {"app": "a"}, ports=both))
    for url in urls:
        answers(kube, namespace, url, "a")
    for index, url in enumerate(urls):
        only = [both[index]]
        kube.update_on_conflict(
            f"{services(namespace)}/svc", lambda found, only=only: found["spec"].update(ports=only)
        )
        answers(kube, namespace, url, "a")
        eventually(
            lambda index=index: silent(kube, namespace, urls[1 - index]), f"only {url} answers"
        )


@upstream_cases(
    "names",
    (
        "[sig-network] EndpointSlice should support a Service with multiple endpoint IPs specified in multiple EndpointSlices [Conformance]",
        ("a", "b"),
    ),
    (
        "[sig-network] EndpointSlice should support a Service with multiple ports specified in multiple EndpointSlices [Conformance]",
        ("a", "a"),
    ),
    needs="N",
)
def test_slices_by_hand(kube: Client, namespace: str, names: tuple[str, str]) -> None:
    addresses = serve(kube, namespace, *sorted(set(names)), ports=(8080, 8081))
    ports = [{"name": name, "port": port} for name, port in (("one", 8001), ("two", 8002))]
    kube.create(services(namespace), service("svc", ports=ports))
    for index, name in enumerate(names):
        one = {
            "metadata": {"name": f"svc-{index}", "labels": {"kubernetes.io/service-name": "svc"}},
            "addressType": "IPv4",
            "endpoints": [{"addresses": [addresses[name]]}],
            "ports": [{"name": ports[index]["name"], "port": 8080 + index}],
        }
        kube.create(f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices", one)
    assert in_slices(kube, namespace, "svc") == {
        (addresses[name], 8080 + index) for index, name in enumerate(names)
    }
    for port, name in zip(ports, names, strict=True):
        answers(kube, namespace, f"http://svc:{port['port']}", name)


@pytest.mark.upstream(
    "[sig-network] Services should be able to create a functioning NodePort service [Conformance]",
    needs="N",
)
def test_node_port(kube: Client, namespace: str) -> None:
    serve(kube, namespace, "a", "b")
    kube.create(services(namespace), service("svc", {"app": "a"}, type="NodePort"))
    for place in places(kube, namespace, "svc"):
        answers(kube, namespace, place, "a", "b")


@upstream_cases(
    "kind",
    (
        "[sig-network] Services should be able to change the type from ExternalName to ClusterIP [Conformance]",
        "ClusterIP",
    ),
    (
        "[sig-network] Services should be able to change the type from ExternalName to NodePort [Conformance]",
        "NodePort",
    ),
    needs="N",
)
def test_external_name_comes_home(kube: Client, namespace: str, kind: str) -> None:
    serve(kube, namespace, "a")
    outside = {"type": "ExternalName", "externalName": "example.com"}
    made = kube.create(services(namespace), {"metadata": {"name": "svc"}, "spec": outside})
    assert not made["spec"].get("clusterIP")

    def change(found: Json) -> None:
        del found["spec"]["externalName"]
        found["spec"].update(service("svc", {"app": "a"}, type=kind)["spec"])

    assert kube.update_on_conflict(f"{services(namespace)}/svc", change)["spec"]["clusterIP"]
    for place in places(kube, namespace, "svc"):
        answers(kube, namespace, place, "a")


@upstream_cases(
    "kind",
    (
        "[sig-network] Services should be able to change the type from ClusterIP to ExternalName [Conformance]",
        "ClusterIP",
    ),
    (
        "[sig-network] Services should be able to change the type from NodePort to ExternalName [Conformance]",
        "NodePort",
    ),
    needs="N",
)
def test_becomes_an_external_name(kube: Client, namespace: str, kind: str) -> None:
    """The external name is that of another Service, so that it resolves in any environment."""
    target = kube.create(services(namespace), service("target", {"app": "a"}))["spec"]["clusterIP"]
    kube.create(services(namespace), service("svc", {"app": "a"}, type=kind))
    outside = {"type": "ExternalName", "externalName": f"target.{namespace}.svc.cluster.local"}
    changed = kube.update_on_conflict(
        f"{services(namespace)}/svc", lambda found: found["spec"].update(outside)
    )
    assert not changed["spec"].get("clusterIP")
    assert not any("nodePort" in port for port in changed["spec"].get("ports", []))
    look_up = "import socket; print(socket.gethostbyname('svc'))"
    asker = {"name": "main", "image": IMAGE, "command": ["python3", "-c", look_up]}
    eventually(
        lambda: output(kube, namespace, asker).strip() == target,
        f"the name leads to {target}",
        within=60,
    )


@upstream_cases(
    ("kind", "switches"),
    (
        "[sig-network] Services should have session affinity work for service with type clusterIP [LinuxOnly] [Conformance]",
        "ClusterIP",
        False,
    ),
    (
        "[sig-network] Services should have session affinity work for NodePort service [LinuxOnly] [Conformance]",
        "NodePort",
        False,
    ),
    (
        "[sig-network] Services should be able to switch session affinity for service with type clusterIP [LinuxOnly] [Conformance]",
        "ClusterIP",
        True,
    ),
    (
        "[sig-network] Services should be able to switch session affinity for NodePort service [LinuxOnly] [Conformance]",
        "NodePort",
        True,
    ),
    needs="N",
)
def test_session_affinity(kube: Client, namespace: str, kind: str, switches: bool) -> None:
    """A client keeps reaching the same pod for as long as the Service has session affinity."""
    serve(kube, namespace, "a", "b", "c")
    kube.create(
        services(namespace), service("svc", {"app": "a"}, type=kind, sessionAffinity="ClientIP")
    )
    place = places(kube, namespace, "svc")[-1]

    def answered() -> set[str]:
        return {answer["pod"] for answer in ask(kube, namespace, place, 20)}

    eventually(lambda: len(answered()) == 1, "one pod answers every time")
    if switches:
        for affinity, wanted in (("None", 3), ("ClientIP", 1)):
            change = {"spec": {"sessionAffinity": affinity, "sessionAffinityConfig": None}}
            kube.patch(f"{services(namespace)}/svc", change)
            eventually(
                lambda wanted=wanted: len(answered()) == wanted,
                f"{affinity}: {wanted} answer",
                within=60,
            )


@upstream_cases(
    ("scheme", "spec"),
    (
        "[sig-network] Networking Granular Checks: Pods should function for intra-pod communication: http [Conformance] [NodeConformance]",
        "http",
        {},
    ),
    (
        "[sig-network] Networking Granular Checks: Pods should function for intra-pod communication: udp [Conformance] [NodeConformance]",
        "udp",
        {},
    ),
    (
        "[sig-network] Networking Granular Checks: Pods should function for node-pod communication: http [LinuxOnly] [Conformance] [NodeConformance]",
        "http",
        {"hostNetwork": True},
    ),
    (
        "[sig-network] Networking Granular Checks: Pods should function for node-pod communication: udp [LinuxOnly] [Conformance] [NodeConformance]",
        "udp",
        {"hostNetwork": True},
    ),
    needs="N",
)
def test_pods_on_all_nodes_are_reached(
    kube: Client, namespace: str, scheme: str, spec: Json
) -> None:
    for index, node in enumerate(nodes(kube)[:3]):
        name = f"on-{index}"
        address = start(kube, namespace, name, pod(server(8080), **on(node)))["status"]["podIP"]
        answers(kube, namespace, f"{scheme}://{address}:8080", name, **spec)


@pytest.mark.upstream(
    "[sig-network] HostPort validates that there is no conflict between pods with same hostPort but different hostIP and protocol [LinuxOnly] [Conformance]",
    needs="N",
)
def test_one_host_port_for_three_pods(kube: Client, namespace: str) -> None:
    node = nodes(kube)[0]
    address = address_of(kube, node)
    ways = {"a": ("127.0.0.1", "TCP"), "b": (address, "TCP"), "c": (address, "UDP")}
    for name, (host, protocol) in ways.items():
        port = {"containerPort": 8080, "hostPort": 24323, "hostIP": host, "protocol": protocol}
        start(kube, namespace, name, pod(server(8080, ports=[port]), **on(node)))
    for name, (host, protocol) in ways.items():
        url = f"{'http' if protocol == 'TCP' else 'udp'}://{host}:24323"
        answers(kube, namespace, url, name, hostNetwork=True, **on(node))
