"""What each field of a Service, and of the pod that it selects, does to its endpoints."""

from ipaddress import IPv4Network
from random import Random

from podling.controlplane.controllers.services import endpoints
from podling.controlplane.controllers.services.endpoints_objects import plan_endpoints
from podling.controlplane.controllers.services.endpointslice import plan_slices
from podling.controlplane.controllers.services.load_balancers import plan_address
from podling.kube.objects import meta
from tests.controlplane.controllers.objects import pod, service
from tests.controlplane.tables import check, given
from tests.fields import fields_read, missing_rows

SOURCES = ["controlplane/controllers/services"]


def publish(spec, **of_pod):
    made, pods = service() | {"spec": spec}, [pod(**of_pod)]
    slices = plan_slices(made, pods, [], {"node-1": "east"}, 100, Random(0)).create
    legacy = plan_endpoints(made, pods, None)
    [subset] = legacy.get("subsets", [{}])
    [endpoint] = slices[0]["endpoints"] or [{}]
    headless = {
        meta.labels(each).get("service.kubernetes.io/headless") for each in (legacy, *slices)
    }
    return (
        endpoint
        | endpoint.get("conditions", {})
        | {
            "managed": endpoints.is_managed(made),
            "families": {
                s["addressType"]: [e["addresses"] for e in s["endpoints"]] for s in slices
            },
            "ports": slices[0]["ports"],
            "numbers": [each["port"] for each in slices[0]["ports"]],
            "legacy_ports": subset.pop("ports", None),
            "legacy": {key: listed[0]["ip"] for key, listed in subset.items()},
            "legacy_fields": sorted(key for listed in subset.values() for key in listed[0]),
            "headless": headless,
            "balancer": plan_address(made, IPv4Network("10.3.0.0/29"), ()),
        }
    )


def port(**fields):
    return given(ports=[{"port": 80, **fields}])


def serving(name="main", restart=None, **port):
    ports = [{"containerPort": 1}, {"name": "http", "containerPort": 8080, **port}]
    return {"name": name, "ports": ports, "restartPolicy": restart}


BOTH = {"podIPs": [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]}
DNS = {"name": "dns", "protocol": "UDP", "port": 53, "appProtocol": "domain"}
EAST = {"forZones": [{"name": "east"}]}
READY = {"addresses": "10.0.0.1"}
NAMED = port(targetPort="http")
ROWS = [
    given().then(managed=False, ports=[], legacy=READY, headless={None}, hints=None, balancer=None),
    given(selector={"app": "web"}).then(managed=True),
    given(selector={"app": "web"}, type="ExternalName").then(managed=False),
    given(clusterIP="None").then(headless={""}),
    given(clusterIP="10.96.0.9").then(headless={None}),
    given().when(status=BOTH).then(families={"IPv4": [["10.0.0.1"]]}),
    given().when(status={"podIPs": []}).then(legacy=READY),
    given(ipFamilies=["IPv6"]).then(families={"IPv6": []}, legacy={}),
    given(ipFamilies=["IPv6", "IPv4"])
    .when(status=BOTH)
    .then(
        families={"IPv4": [["10.0.0.1"]], "IPv6": [["fd00::1"]]}, legacy={"addresses": "fd00::1"}
    ),
    given().when(ready=False).then(ready=False, legacy={"notReadyAddresses": "10.0.0.1"}),
    given().when(deleting=True).then(ready=False, serving=True, terminating=True, legacy={}),
    given(publishNotReadyAddresses=True)
    .when(ready=False)
    .then(ready=True, serving=False, legacy=READY),
    given(publishNotReadyAddresses=True).when(deleting=True).then(ready=True, legacy=READY),
    given(publishNotReadyAddresses=True).when(phase="Failed").then(addresses=None, legacy={}),
    given(trafficDistribution="PreferClose").then(hints=EAST),
    given(trafficDistribution="PreferSameZone").then(hints=EAST),
    given(trafficDistribution="PreferSameZone")
    .when(nodeName="zoneless")
    .then(hints=None, zone=None),
    given(trafficDistribution="PreferSameNode").then(
        hints=EAST | {"forNodes": [{"name": "node-1"}]}
    ),
    given(type="LoadBalancer").then(balancer="10.3.0.1"),
    given(type="LoadBalancer", externalTrafficPolicy="Local").then(balancer="10.3.0.1"),
    given(type="LoadBalancer", loadBalancerIP="10.3.0.5").then(balancer="10.3.0.5"),
    given(type="LoadBalancer", loadBalancerClass="example.com/other").then(balancer=None),
    port().then(
        ports=[{"name": "", "protocol": "TCP", "port": 80}],
        legacy_ports=[{"protocol": "TCP", "port": 80}],
    ),
    port(**DNS).then(ports=[DNS], legacy_ports=[DNS]),
    port(targetPort=0).then(numbers=[80]),
    port(targetPort=81).then(numbers=[81]),
    NAMED.then(numbers=[], legacy={}),
    NAMED.when(containers=[{"name": "first"}, serving()]).then(numbers=[8080]),
    NAMED.when(containers=[serving(protocol="UDP")]).then(numbers=[]),
    port(targetPort="http", protocol="UDP")
    .when(containers=[serving(protocol="UDP")])
    .then(numbers=[8080]),
    NAMED.when(initContainers=[serving("init")]).then(numbers=[]),
    NAMED.when(initContainers=[serving("sidecar", "Always")]).then(numbers=[8080]),
    given()
    .when(hostname="one", subdomain="web")
    .then(hostname="one", legacy_fields=["hostname", "ip", "nodeName", "targetRef"]),
    given().when(hostname="one", subdomain="other").then(hostname=None),
    given().when(subdomain="web").then(hostname=None, nodeName="node-1", zone="east"),
    given().when(nodeName=None).then(nodeName=None, legacy_fields=["ip", "targetRef"]),
]


def test_each_field_has_its_effect():
    check(ROWS, publish)


def test_each_field_of_a_service_that_is_read_has_its_rows():
    read = fields_read("core.v1.ServiceSpec", sources=SOURCES)
    invalid = ["ServicePort.appProtocol", "ServiceSpec.loadBalancerClass"]
    assert not missing_rows(read, [row.spec for row in ROWS], [f"{each} zero" for each in invalid])


def test_each_field_of_a_pod_that_is_read_has_its_rows():
    read = fields_read("core.v1.PodSpec", sources=SOURCES)
    # The first is invalid, and the second only has the name of a container's field.
    excused = ["Container.restartPolicy zero", "PodSpec.restartPolicy"]
    assert not missing_rows(read, [pod(**row.situation)["spec"] for row in ROWS], excused)


def test_a_pod_without_the_named_port_does_not_hide_the_others():
    pods = [pod("without"), pod("with", containers=[serving()], address="10.0.0.2")]
    [subset] = plan_endpoints(service(**NAMED.spec), pods, None)["subsets"]
    assert [each["ip"] for each in subset["addresses"]] == ["10.0.0.2"]
