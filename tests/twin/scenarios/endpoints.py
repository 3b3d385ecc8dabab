"""Scenarios of Endpoints."""

from tests.twin.objects import (
    HOLD,
    WEB,
    ZONE,
    meta,
    nodes,
    pod,
    service,
    stateful_set,
    thing,
)
from tests.twin.steps import (
    annotate,
    become,
    change,
    create,
    delete,
    linger,
    patch,
    relabel,
    release,
    scenario,
    wait,
)


@scenario()
def endpoints_follow_pods():
    yield create(meta(service(), labels={"team": "a"}))
    yield create(
        pod("one"),
        pod("two", image="unready:1"),
        pod("done", image="exit:0", restartPolicy="Never"),
    )
    yield linger(), delete("Pod/one")
    yield linger(False), relabel("Pod/two", app="other")
    yield delete("Service/web")


@scenario()
def endpoints_of_a_headless_service():
    yield create(stateful_set(1, "unready:1"))
    yield create(service(clusterIP="None", publishNotReadyAddresses=True))
    yield create(service("portless", clusterIP="None", ports=[]))
    yield linger(), delete("Pod/web-0")


@scenario()
def endpoints_are_mirrored():
    subset = {"addresses": [{"ip": "192.0.2.1"}], "notReadyAddresses": [{"ip": "192.0.2.2"}]}
    endpoints = thing("Endpoints", subsets=[subset | {"ports": [{"name": "http", "port": 80}]}])
    yield create(service(selector=None), meta(endpoints, labels=WEB, annotations={"leader": "a"}))
    yield patch("Endpoints/web", subsets=None)
    yield delete("Service/web")


@scenario()
def endpoints_after_the_selector_is_removed():
    yield create(pod("one"))
    yield create(service(), service("alias"))
    yield change("Service/web", selector=None)
    yield change("Service/alias", type="ExternalName", externalName="db.example.com")


@scenario()
def endpoints_are_repaired():
    yield create(pod("one"))
    yield create(service())
    yield delete("EndpointSlice/*"), delete("Endpoints/web")
    yield annotate("Endpoints/web", {"leader": "a"}), relabel("Service/web", team="b")


def _port(name, number, **more):
    return {"name": name, "containerPort": number, **more}


@scenario()
def endpoints_of_named_ports():
    ports = [
        {"name": "http", "port": 80, "targetPort": "web", "appProtocol": "http"},
        {"name": "dns", "port": 53, "protocol": "UDP"},
    ]
    yield create(
        pod("one", container={"ports": [_port("web", 1)]}),
        pod("two", container={"ports": [_port("web", 2)]}),
        pod("none"),
    )
    yield create(service(ports=ports), service("named", ports=ports[:1]))
    yield delete("Pod/one"), delete("Pod/two")
    yield change("Service/named", ports=ports[1:])


@scenario(placement=True)
def endpoints_get_hints():
    mode = "service.kubernetes.io/topology-mode"
    yield create(*(pod(each, nodeName=f"node-{each}") for each in "abc"))
    yield create(service(trafficDistribution="PreferSameNode"))
    yield change("Service/web", trafficDistribution="PreferClose")
    yield annotate("Service/web", {mode: "Auto"})
    yield become("unready", "a")
    yield annotate("Service/web", {mode: None})
    yield change("Service/web", trafficDistribution=None)


@scenario()
def endpoints_of_a_service_that_is_being_deleted():
    yield create(pod("one"), pod("two"))
    yield create(
        meta(service(), finalizers=HOLD), meta(service("front"), finalizers=HOLD), service("orphan")
    )
    yield (
        delete("Service/web"),
        delete("Service/front", "Foreground"),
        delete("Service/orphan", "Orphan"),
    )
    yield become("unready", "one")
    yield delete("Pod/one"), delete("Pod/two")
    yield release("Service/web"), create(service("orphan"))


@scenario()
def endpoints_keep_a_pod_that_ends_unready():
    yield create(pod("one", image="unready:1"), pod("two"))
    yield create(service())
    yield become("exit:1", "one")
    yield relabel("Pod/two", more="x")
    yield become("exit:0", "two")


@scenario()
def endpoints_edited_by_a_user():
    yield create(pod("one"))
    yield create(service())
    yield patch("Endpoints/web", subsets=None), patch("EndpointSlice/*", endpoints=[])
    yield relabel("Endpoints/web", mine="x"), relabel("EndpointSlice/*", mine="x")
    yield become("unready")


@scenario()
def endpoints_with_several_subsets_are_mirrored():
    ports = [{"name": "a", "port": 1}, {"name": "b", "port": 2}]
    subsets = [
        {"addresses": [{"ip": "192.0.2.1", "hostname": "db"}], "ports": ports},
        {"addresses": [{"ip": "192.0.2.2"}, {"ip": "2001:db8::1"}], "ports": ports[:1]},
    ]
    skip = "endpointslice.kubernetes.io/skip-mirror"
    yield create(thing("Endpoints", subsets=subsets))
    yield create(service(selector=None))
    yield relabel("Endpoints/web", **{skip: "true"})
    yield relabel("Endpoints/web", **{skip: None})
    yield change("Service/web", selector=WEB)


@scenario(nodes=nodes("ab"), placement=True)
def endpoints_on_a_removed_node():
    yield create(
        meta(pod("one", nodeName="node-a"), finalizers=HOLD), pod("two", nodeName="node-b")
    )
    yield create(service(), service("all", publishNotReadyAddresses=True))
    yield delete("Node/node-a"), relabel("Node/node-b", **{ZONE: "zone-c"})
    yield become("unready", "two")
    yield wait(80)
    yield release("Pod/one")


@scenario()
def slice_loses_all_its_endpoints():
    yield create(pod("one"), pod("two", labels={"app": "other"}))
    yield create(service())
    yield annotate("EndpointSlice/*", {"note": "x"})
    yield change("Service/web", selector={"app": "other"})


@scenario()
def mirrored_endpoints_are_repacked():
    address = [{"ip": "192.0.2.1"}]
    subsets = [
        {"addresses": address, "ports": [{"name": "a", "port": 1}]},
        {"addresses": address, "ports": [{"name": "b", "port": 2}, {"name": "c", "port": 3}]},
        {"notReadyAddresses": address, "ports": [{"name": "c", "port": 3}]},
    ]
    yield create(thing("Endpoints", subsets=subsets), service(selector=None))
