"""Scenarios of Endpoints."""

from tests.twin.objects import WEB, meta, pod, service, stateful_set, thing
from tests.twin.steps import annotate, change, create, delete, linger, patch, relabel, scenario


@scenario()
def endpoints_follow_pods():
    yield create(meta(service(), labels={"team": "a"}))
    yield create(pod("one"), pod("two", "unready:1"), pod("done", "exit:0", restartPolicy="Never"))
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
