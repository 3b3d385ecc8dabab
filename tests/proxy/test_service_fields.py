"""What each field of a Service and of an EndpointSlice does to the proxy and to DNS.

A row is a merge patch of the plain objects, and everything that differs as a result. Expectations
follow the API reference, kube-proxy's pkg/proxy and the Kubernetes DNS specification.
"""

from ipaddress import ip_network

import pytest

from podling.proxy.dns.answers import answer
from podling.proxy.services import routing_table
from podling.proxy.services.routing_table import Location, ProxyNode
from tests.fields import fields_read, missing_rows
from tests.proxy.objects import endpoint_slice, service, zone

NODE = ProxyNode("a", "10.0.0.1", own_machine=True)
NODES = {"a": Location((ip_network("10.1.0.0/24"),), "east")}
CLIENT, IP, ONE, TWO = "192.0.2.77", "10.96.0.9", "10.1.0.1", "10.1.0.2"
SUFFIX = ".default.svc.cluster.local."
QUESTIONS = ["web A", "web SRV", "_http._tcp.web SRV", "10-1-0-1.web A", "first.web A"]
A, SRV, PORT_SRV, DASHED, NAMED = QUESTIONS

WEB, NODE_PORT, OUTER = f"{IP}:80/TCP", "10.0.0.1:30080/TCP", "10.0.0.7:80/TCP"
FIRST, SECOND = [f"{ONE}:8080"], [f"{TWO}:8080"]
BOTH = FIRST + SECOND
PLAIN = {WEB: BOTH, A: [IP], SRV: ["0 100 80 web"], PORT_SRV: ["0 100 80 web"], DASHED: [ONE]}
NOTHING = dict.fromkeys(PLAIN)
NO_ENDPOINTS = {WEB: [], DASHED: None}
EACH_POD = ["0 50 8080 10-1-0-1.web", "0 50 8080 10-1-0-2.web"]
BY_POD = {WEB: None, A: [ONE, TWO], SRV: EACH_POD, PORT_SRV: EACH_POD}


def merged(plain, patch):
    if not (isinstance(plain, dict) and isinstance(patch, dict) and patch):
        return patch
    both = plain | {name: merged(plain.get(name), value) for name, value in patch.items()}
    return {name: value for name, value in both.items() if value is not None}


def spec(**fields):
    return {"spec": fields}


def ports(**fields):
    return {"ports": [merged({"name": "http", "port": 80, "protocol": "TCP"}, fields)]}


def endpoints(second=None, **first):
    return {
        "endpoints": [
            merged({"nodeName": "a"}, {"addresses": [ONE], **first}),
            {"nodeName": "b", "addresses": [TWO], **(second or {})},
        ]
    }


def balanced(ingress=None, **fields):
    status = {"loadBalancer": {"ingress": [ingress or {"ip": "10.0.0.7"}]}}
    return spec(type="LoadBalancer", **fields) | {"status": status}


def affinity(config):
    return spec(sessionAffinity="ClientIP", sessionAffinityConfig=config)


def labels(name, value):
    return {"metadata": {"labels": {name: value}}}


def hints(kind, first, second):
    return endpoints({"hints": {kind: [{"name": second}]}}, hints={kind: [{"name": first}]})


HEADLESS = spec(clusterIP="None", clusterIPs=["None"])
INTERNAL = spec(internalTrafficPolicy="Local")
CHECKED = balanced(externalTrafficPolicy="Local", healthCheckNodePort=30999)
UNREADY, LEAVING = {"ready": False}, {"ready": False, "terminating": True}
ALIAS = spec(type="ExternalName", externalName="Example.org.")

SERVICE_ROWS = [
    (spec(type="ClusterIP"), {}),
    (spec(clusterIPs=None), {}),
    (spec(clusterIP=None), {}),
    (HEADLESS, BY_POD),
    (spec(externalIPs=["10.0.0.7"], **HEADLESS["spec"]), BY_POD),
    (ALIAS, NOTHING | {A: ["example.org."], SRV: ["example.org."]}),
    (spec(externalName="example.org"), {}),
    (labels("service.kubernetes.io/service-proxy-name", ""), {WEB: None}),
    (spec(ports=None, **HEADLESS["spec"]), BY_POD),
    (spec(**ports(name=None)), {WEB: [], PORT_SRV: None}),
    (spec(**ports(name="other")), {WEB: [], PORT_SRV: None}),
    (spec(**ports(protocol=None)), {}),
    (spec(**ports(protocol="SCTP")), {WEB: None, PORT_SRV: None}),
    *(
        (
            spec(**ports(port=port)),
            {WEB: None, f"{IP}:{port}/TCP": BOTH}
            | {q: [f"0 100 {port} web"] for q in (SRV, PORT_SRV)},
        )
        for port in (1, 65535)
    ),
    (spec(type="NodePort", **ports(nodePort=30080)), {NODE_PORT: BOTH}),
    (spec(externalTrafficPolicy="Local", **ports(nodePort=30080)), {NODE_PORT: FIRST}),
    (spec(internalTrafficPolicy="Local", **ports(nodePort=30080)), {WEB: FIRST, NODE_PORT: BOTH}),
    (spec(internalTrafficPolicy="Cluster"), {}),
    (spec(externalIPs=["10.0.0.7"], externalTrafficPolicy="Cluster"), {OUTER: BOTH}),
    (spec(externalIPs=["10.0.0.7"], externalTrafficPolicy="Local"), {OUTER: FIRST}),
    (spec(externalIPs=["10.0.0.7"], loadBalancerSourceRanges=["10.0.0.0/8"]), {OUTER: BOTH}),
    (spec(sessionAffinity="None"), {}),
    (affinity(None), {"affinity": 10800}),
    (affinity({}), {"affinity": 10800}),
    (affinity({"clientIP": {}}), {"affinity": 10800}),
    (affinity({"clientIP": {"timeoutSeconds": 1}}), {"affinity": 1}),
    ({"status": {}}, {}),
    ({"status": {"loadBalancer": {}}}, {}),
    ({"status": {"conditions": [{"type": "Ready", "status": "False"}]}}, {}),
    (balanced(), {OUTER: BOTH}),
    (balanced({"ip": "10.0.0.7", "ipMode": "VIP"}), {OUTER: BOTH}),
    (balanced({"ip": "10.0.0.7", "ipMode": "Proxy"}), {}),
    (balanced({"ip": "10.0.0.7", "ports": [{"port": 81, "protocol": "UDP"}]}), {OUTER: BOTH}),
    (balanced({"hostname": "example.org"}), {}),
    (balanced(loadBalancerSourceRanges=["10.0.0.0/8"]), {OUTER: "denied"}),
    (
        balanced(loadBalancerSourceRanges=["10.0.0.0/8"], externalIPs=["10.0.0.7"]),
        {OUTER: "denied"},
    ),
    (balanced(loadBalancerSourceRanges=["10.0.0.0/8", " 192.0.2.1/24 "]), {OUTER: BOTH}),
    (CHECKED, {OUTER: FIRST, 30999: ("default/web", 1)}),
]
SLICE_ROWS = [
    ({"metadata": {"namespace": "other"}}, NO_ENDPOINTS),
    ({"metadata": {"labels": None}}, NO_ENDPOINTS),
    (labels("kubernetes.io/service-name", "other"), NO_ENDPOINTS),
    (labels("service.kubernetes.io/headless", ""), {WEB: []}),
    ({"addressType": "FQDN"}, NO_ENDPOINTS),
    ({"endpoints": None}, NO_ENDPOINTS),
    ({"endpoints": []}, NO_ENDPOINTS),
    ({"ports": None}, {WEB: []}),
    ({"ports": []}, {WEB: []}),
    (ports(name="other"), {WEB: []}),
    (ports(port=None), {WEB: []}),
    (ports(port=0), {WEB: []}),
    (ports(port=65536), {WEB: []}),
    (ports(port=1, protocol=None), {WEB: [f"{ONE}:1", f"{TWO}:1"]}),
    (ports(port=65535), {WEB: [f"{ONE}:65535", f"{TWO}:65535"]}),
    (endpoints(addresses=[ONE, "10.1.0.3"]), {}),
    (endpoints(addresses=[]), {WEB: SECOND, DASHED: None}),
    (endpoints(hostname="first"), {DASHED: None, NAMED: [ONE]}),
    # Only a restarted node asks which pod an endpoint is; see test_survivors.py.
    (endpoints(targetRef={"namespace": "default", "name": "web", "uid": "1"}), {}),
    (endpoints(targetRef={"namespace": "", "name": "", "uid": ""}), {}),
    (endpoints(targetRef={}), {}),
    (endpoints(conditions={}), {}),
    (endpoints(conditions={"ready": True, "serving": False, "terminating": True}), {}),
    (endpoints(conditions=UNREADY), {WEB: SECOND, DASHED: None}),
    (endpoints(conditions=LEAVING), {WEB: SECOND, DASHED: None}),
    *(
        (endpoints({"conditions": UNREADY}, conditions=conditions), {WEB: used, DASHED: None})
        for conditions, used in [
            (LEAVING, FIRST),
            (LEAVING | {"serving": True}, FIRST),
            (LEAVING | {"serving": False}, []),
            (UNREADY | {"serving": True, "terminating": False}, []),
        ]
    ),
    (endpoints(hints={}), {}),
    (endpoints(hints={"forZones": [{"name": "east"}]}), {}),
    (hints("forZones", "west", "east"), {WEB: SECOND}),
    (hints("forZones", "west", "north"), {}),
    (hints("forNodes", "b", "a"), {WEB: SECOND}),
]
ROWS = [
    *((patch, endpoints(), effect) for patch, effect in SERVICE_ROWS),
    *((spec(type=None), patch, effect) for patch, effect in SLICE_ROWS),
    ({"spec": None}, {"endpoints": []}, NOTHING),
    ({"spec": {}}, {"endpoints": []}, NOTHING),
    (spec(**ports(name=None)), ports(name="", port=8080), {PORT_SRV: None}),
    (spec(**ports(name=None)), ports(name=None, port=8080), {PORT_SRV: None}),
    (
        spec(**ports(protocol="UDP")),
        ports(protocol="UDP", port=8080),
        {WEB: None, f"{IP}:80/UDP": BOTH, PORT_SRV: None},
    ),
    (HEADLESS, ports(protocol="UDP", port=8080), BY_POD | {PORT_SRV: None}),
    *((HEADLESS, ports(port=n), BY_POD | {SRV: [], PORT_SRV: None}) for n in (None, 0, 65536)),
    (HEADLESS, endpoints({"conditions": UNREADY}, conditions=LEAVING), NOTHING),
    (
        spec(publishNotReadyAddresses=True, **HEADLESS["spec"]),
        endpoints(conditions=UNREADY),
        BY_POD,
    ),
    (INTERNAL, endpoints(nodeName=None), {WEB: []}),
    (INTERNAL, endpoints({"conditions": LEAVING}, conditions=LEAVING), {WEB: FIRST, DASHED: None}),
    (INTERNAL, hints("forNodes", "b", "a"), {WEB: FIRST}),
    (balanced(), hints("forNodes", "b", "a"), {WEB: SECOND, OUTER: SECOND}),
    (CHECKED, endpoints({"nodeName": "a"}), {OUTER: BOTH, 30999: ("default/web", 2)}),
    (
        CHECKED,
        {"ports": [{"name": "http", "port": 8080}, {"name": "other", "port": 1}]},
        {OUTER: FIRST, 30999: ("default/web", 1)},
    ),
    (
        CHECKED,
        endpoints(conditions=LEAVING),
        {WEB: SECOND, DASHED: None, OUTER: FIRST, 30999: ("default/web", 0)},
    ),
    (CHECKED, {"ports": []}, {WEB: [], OUTER: [], 30999: ("default/web", 0)}),
]


def objects(service_patch, slice_patch):
    plain_slice = endpoint_slice([]) | endpoints()
    return merged(service("web", IP), service_patch), merged(plain_slice, slice_patch)


def behavior(obj, its_slice):
    """Return what a client outside the cluster reaches at each frontend, and what DNS answers."""
    services = [routing_table.read_service(obj)]
    slices = routing_table.by_service([routing_table.read_slice(its_slice)])
    nodes = NODES if routing_table.needs_nodes(services, slices, NODE) else {}
    found = routing_table.health_checks(services, slices, NODE.name)
    for frontend, route in routing_table.build(services, slices, NODE, nodes).items():
        assert (route.service, route.port) == (
            "default/web",
            obj["spec"]["ports"][0].get("name", ""),
        )
        reached = [f"{address}:{port}" for address, port in route.for_client(CLIENT).endpoints]
        found[str(frontend)] = reached if route.admits(CLIENT) else "denied"
        if route.affinity_seconds:
            found["affinity"] = route.affinity_seconds
    for question in QUESTIONS:
        name, type_ = question.split()
        answered = answer(name + SUFFIX, type_, zone([obj], [its_slice]), "cluster.local")
        assert all(each.name == name + SUFFIX for each in answered.records)
        if answered.exists:
            found[question] = sorted(each.data.removesuffix(SUFFIX) for each in answered.records)
    return found


@pytest.mark.parametrize("row", ROWS)
def test_a_field_has_its_effect_and_no_other(row):
    *patches, effect = row
    expected = {what: value for what, value in (PLAIN | effect).items() if value is not None}
    assert behavior(*objects(*patches)) == expected, patches


def test_every_field_that_is_read_has_its_rows():
    services, slices = zip(*(objects(*row[:2]) for row in ROWS), strict=True)
    for root, shown, refused_by_validation in [
        (
            "core.v1.Service",
            services,
            ["ClientIPConfig.timeoutSeconds", "LoadBalancerIngress.ipMode"],
        ),
        ("discovery.v1.EndpointSlice", slices, ["Endpoint.hostname", "Endpoint.nodeName"]),
    ]:
        read = fields_read(root, sources=["proxy/services", "proxy/dns"])
        assert not missing_rows(read, shown, [f"{each} zero" for each in refused_by_validation])
