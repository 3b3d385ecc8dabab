"""The API objects of SIG Network: Services and their endpoints, Ingresses and IPAddresses."""

import ipaddress
import random
import statistics
import time
from collections.abc import Callable

import pytest

from podling.tools.conformance.cases import upstream_cases
from podling.tools.conformance.client import Client, Json, eventually
from podling.tools.conformance.containers import start
from podling.tools.conformance.operations import check_operations, labelled
from podling.tools.conformance.services import (
    Found,
    endpoints,
    in_slices,
    service,
    services,
    slices_of,
)
from podling.tools.conformance.workloads import condition, container, history, pod

NETWORKING = "/apis/networking.k8s.io/v1"


@pytest.mark.upstream(
    "[sig-network] API Server should have Endpoints and EndpointSlices pointing to API Server [Conformance]",
    needs="A",
)
def test_endpoints_of_the_api(kube: Client) -> None:
    found = endpoints(kube, "default", "kubernetes")
    assert found
    assert in_slices(kube, "default", "kubernetes") == found


@pytest.mark.upstream(
    "[sig-network] Services should find a service from listing all namespaces [Conformance]",
    needs="A",
)
def test_services_everywhere(kube: Client) -> None:
    found = [
        (one["metadata"]["namespace"], one["metadata"]["name"])
        for one in kube.get("/api/v1/services")["items"]
    ]
    assert ("default", "kubernetes") in found


@pytest.mark.upstream(
    "[sig-network] Services should complete a service status lifecycle [Conformance]", needs="A"
)
def test_service_status(kube: Client, namespace: str) -> None:
    path = f"{services(namespace)}/a"
    since = kube.create(services(namespace), service("a", type="LoadBalancer"))
    assert kube.get(f"{path}/status")["metadata"]["uid"] == since["metadata"]["uid"]
    outside = {"ingress": [{"ip": "203.0.113.1"}]}
    patched = kube.patch(f"{path}/status", {"status": {"loadBalancer": outside}})
    assert patched["status"]["loadBalancer"]["ingress"][0]["ip"] == "203.0.113.1"
    when = "2026-01-01T00:00:00Z"
    reported = {
        "type": "StatusUpdate",
        "status": "True",
        "reason": "E2E",
        "message": "By a test",
        "lastTransitionTime": when,
    }
    kube.update_on_conflict(
        path, lambda found: found["status"].update(conditions=[reported]), "/status"
    )
    assert condition(kube.get(path), "StatusUpdate") == reported
    assert (
        kube.patch(path, labelled("patched"), "strategic")["metadata"]["labels"]["word"]
        == "patched"
    )
    kube.delete(path)
    events = history(kube, services(namespace), since, lambda event: event["type"] == "DELETED")
    assert events[-1]["object"]["metadata"]["labels"]["word"] == "patched"


def status_of_ingress(word: str) -> Json:
    return {"status": {"loadBalancer": {"ingress": [{"hostname": f"{word}.example.com"}]}}}


BACKEND = {"service": {"name": "a", "port": {"number": 8080}}}
INGRESS = {
    "ingressClassName": "unserved",  # A controller would overwrite the status that the test sets.
    "defaultBackend": BACKEND,
    "rules": [
        {
            "host": "a.example.com",
            "http": {
                "paths": [{"path": "/", "pathType": "ImplementationSpecific", "backend": BACKEND}]
            },
        }
    ],
}
ADDRESS = str(ipaddress.IPv4Address("250.0.0.0") + random.randrange(1 << 24))
PARENT = {
    "parentRef": {"group": "example.com", "resource": "things", "namespace": "a", "name": "b"}
}


@upstream_cases(
    ("path", "body", "status"),
    (
        "[sig-network] EndpointSlice should support creating EndpointSlice API operations [Conformance]",
        "/apis/discovery.k8s.io/v1/namespaces/{}/endpointslices",
        {"addressType": "IPv4", "endpoints": [{"addresses": ["1.2.3.4"]}]},
        None,
    ),
    (
        "[sig-network] IngressClass API should support creating IngressClass API operations [Conformance]",
        f"{NETWORKING}/ingressclasses",
        {"spec": {"controller": "example.com/a"}},
        None,
    ),
    (
        "[sig-network] Ingress API should support creating Ingress API operations [Conformance]",
        f"{NETWORKING}/namespaces/{{}}/ingresses",
        {"spec": INGRESS},
        status_of_ingress,
    ),
    (
        "[sig-network] ServiceCIDR and IPAddress API should support IPAddress API operations [Conformance]",
        f"{NETWORKING}/ipaddresses",
        {"metadata": {"name": ADDRESS}, "spec": PARENT},
        None,
    ),
    needs="A",
)
def test_operations(
    kube: Client, namespace: str, path: str, body: Json, status: Callable[[str], Json] | None
) -> None:
    check_operations(kube, path.format(namespace), body, labelled, status)


@pytest.mark.upstream(
    "[sig-network] ServiceCIDR and IPAddress API should support ServiceCIDR API operations [Conformance]",
    needs="A",
)
def test_service_cidr(kube: Client) -> None:
    path = f"{NETWORKING}/servicecidrs"
    found = kube.get(f"{path}/kubernetes")
    status = kube.get(f"{path}/kubernetes/status")
    assert (status["kind"], status["metadata"]["uid"]) == ("ServiceCIDR", found["metadata"]["uid"])
    assert "kubernetes" in kube.names(path)
    with kube.watch(path) as events:
        assert next(events)["type"] == "ADDED"
    address = kube.get("/api/v1/namespaces/default/services/kubernetes")["spec"]["clusterIP"]
    assert any(
        ipaddress.ip_address(address) in ipaddress.ip_network(cidr)
        for cidr in found["spec"]["cidrs"]
    )


@pytest.mark.upstream(
    "[sig-network] Endpoints should test the lifecycle of an Endpoint [Conformance]", needs="A"
)
def test_endpoints_lifecycle(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/endpoints"
    subset = {"addresses": [{"ip": "10.0.0.24"}], "ports": [{"name": "http", "port": 80}]}
    since = kube.create(
        path, {"metadata": {"name": "a", "labels": {"static": namespace}}, "subsets": [subset]}
    )
    kube.update_on_conflict(
        f"{path}/a", lambda found: found["metadata"]["labels"].update(word="updated")
    )
    (found,) = kube.get("/api/v1/endpoints", labelSelector=f"static={namespace}")["items"]
    assert found["metadata"]["labels"]["word"] == "updated"
    subset = {"addresses": [{"ip": "10.0.0.25"}], "ports": [{"name": "http-test", "port": 8080}]}
    kube.patch(f"{path}/a", {"subsets": [subset]}, "strategic")
    assert endpoints(kube, namespace, "a") == {("10.0.0.25", 8080)}
    kube.delete(path, labelSelector=f"static={namespace}")
    events = history(kube, path, since, lambda event: event["type"] == "DELETED")
    assert [event["type"] for event in events] == ["MODIFIED", "MODIFIED", "DELETED"]


@upstream_cases(
    ("look", "path"),
    (
        "[sig-network] EndpointSlice should create and delete EndpointSlices for a Service with a selector that matches no pods [Conformance]",
        in_slices,
        "/apis/discovery.k8s.io/v1/namespaces/{}/endpointslices",
    ),
    (
        "[sig-network] EndpointsController should create and delete Endpoints for a Service with a selector that matches no pods [Conformance]",
        endpoints,
        "/api/v1/namespaces/{}/endpoints",
    ),
    needs="C",
)
def test_service_without_pods(
    kube: Client, namespace: str, look: Callable[..., Found], path: str
) -> None:
    kube.create(services(namespace), service("a", {"app": "none"}))
    eventually(lambda: look(kube, namespace, "a") == set(), "there for the service, and empty")
    if look is in_slices:
        labels = slices_of(kube, namespace, "a")[0]["metadata"]["labels"]
        assert labels["endpointslice.kubernetes.io/managed-by"] == "endpointslice-controller.k8s.io"
    kube.delete(f"{services(namespace)}/a")
    eventually(
        lambda: not kube.get(path.format(namespace))["items"], "gone with the service", within=90
    )


@upstream_cases(
    "look",
    (
        "[sig-network] EndpointsController should create Endpoints for Pods matching a Service [Conformance]",
        endpoints,
    ),
    (
        "[sig-network] EndpointSlice should create Endpoints and EndpointSlices for Pods matching a Service [Conformance]",
        in_slices,
    ),
    needs="S",
)
def test_service_with_pods(kube: Client, namespace: str, look: Callable[..., Found]) -> None:
    places = []
    for name, port in (("a", 3000), ("b", 3001)):
        spec = pod(container(ports=[{"name": "web", "containerPort": port}]))
        found = start(kube, namespace, name, spec, labels={"pod": name, "app": "both"})
        places.append((found["status"]["podIP"], port))
    kube.create(services(namespace), service("one", {"pod": "a"}, 3000))
    kube.create(services(namespace), service("both", {"app": "both"}, "web"))
    kube.create(services(namespace), service("none", {"pod": "c"}, 8080))
    for name, wanted in (("one", set(places[:1])), ("both", set(places)), ("none", set())):
        eventually(
            lambda name=name, wanted=wanted: look(kube, namespace, name) == wanted,
            f"{name}: {wanted}",
        )
    if look is in_slices:
        path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
        kube.delete(path, labelSelector="kubernetes.io/service-name=both")
        eventually(lambda: look(kube, namespace, "both") == set(places), "made again")
    kube.delete(f"/api/v1/namespaces/{namespace}/pods/b")
    eventually(
        lambda: look(kube, namespace, "both") == set(places[:1]), "without the pod that is gone"
    )


@pytest.mark.upstream(
    "[sig-network] EndpointSliceMirroring should mirror a custom Endpoints resource through create update and delete [Conformance]",
    needs="C",
)
def test_endpoints_mirrored(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/endpoints"
    kube.create(services(namespace), service("a"))
    subset = {"addresses": [{"ip": "10.1.2.3"}], "ports": [{"name": "web", "port": 80}]}
    kube.create(path, {"metadata": {"name": "a"}, "subsets": [subset]})
    eventually(lambda: in_slices(kube, namespace, "a") == {("10.1.2.3", 80)}, "mirrored")
    labels = slices_of(kube, namespace, "a")[0]["metadata"]["labels"]
    assert (
        labels["endpointslice.kubernetes.io/managed-by"]
        == "endpointslicemirroring-controller.k8s.io"
    )
    subset = {"addresses": [{"ip": "10.2.3.4"}], "ports": [{"name": "web", "port": 9000}]}
    kube.update_on_conflict(f"{path}/a", lambda found: found.update(subsets=[subset]))
    eventually(
        lambda: in_slices(kube, namespace, "a") == {("10.2.3.4", 9000)}, "the change is mirrored"
    )
    kube.delete(f"{path}/a")
    eventually(lambda: not slices_of(kube, namespace, "a"), "the mirror is gone")


@pytest.mark.upstream(
    "[sig-network] Service endpoints latency should not be very high [Conformance]", needs="S"
)
def test_latency_of_endpoints(kube: Client, namespace: str) -> None:
    since = start(kube, namespace, "a", pod(), labels={"app": "a"})["metadata"]["resourceVersion"]
    took = []
    path = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
    with kube.watch(path, resourceVersion=since, timeout=60) as events:
        for number in range(100):
            began = time.monotonic()
            kube.create(services(namespace), service(f"a-{number}", {"app": "a"}))
            for found in (event["object"] for event in events):
                of = found["metadata"]["labels"]["kubernetes.io/service-name"]
                if of == f"a-{number}" and found.get("endpoints"):
                    break
            took.append(time.monotonic() - began)
    tenths = statistics.quantiles(took, n=10)
    assert (tenths[4] < 20, tenths[8] < 50) == (True, True), tenths


@pytest.mark.upstream(
    "[sig-network] API Server should provide secure master service [Conformance]", needs="A"
)
def test_service_of_the_api(kube: Client) -> None:
    kube.get("/api/v1/namespaces/default/services/kubernetes")


@pytest.mark.upstream(
    "[sig-network] Services should delete a collection of services [Conformance]", needs="A"
)
def test_services_deleted(kube: Client, namespace: str) -> None:
    for name, fate in (("a", "delete"), ("b", "delete"), ("c", "keep")):
        body = service(name)
        body["metadata"]["labels"] = {"fate": fate}
        kube.create(services(namespace), body)
    kube.delete(services(namespace), labelSelector="fate=delete")
    assert kube.names(services(namespace)) == ["c"]
