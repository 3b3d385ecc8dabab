import pytest

from podling.kube.objects.observations import REFUSED, Listener
from podling.kube.objects.service_annotations import ALL_PORTS, PLACEHOLDER_PORT
from tests.podling.diagnosis.cluster_picture import made
from tests.podling.diagnosis.network.shop import (
    app,
    facts_of,
    failed,
    found,
    ingress,
    node,
    patched,
    service,
)

ON_8000 = {"front-0": [8000]}


def refused(port):
    return {"10.0.0.1": [failed(REFUSED, "shop/front", "TCP", port)]}


def test_a_wrong_target_port_is_set_to_the_one_that_listens():
    (finding,) = found(app("front"), service("front", 8080), listening=ON_8000)
    assert finding.summary == "shop/front sends to port 8080, but its pods listen on 8000."
    assert patched(finding) == {"/spec/ports/0/targetPort": 8000}


def test_of_several_ports_only_a_declared_one_is_certain():
    listening = {"front-0": [8000, 9000]}
    (finding,) = found(app("front"), service("front", 8080), listening=listening)
    assert finding.remedy.endswith("edit service/front")
    declared = app("front", ports=[{"containerPort": 9000}])
    (finding,) = found(declared, service("front", 8080), listening=listening)
    assert patched(finding) == {"/spec/ports/0/targetPort": 9000}


@pytest.mark.parametrize(("name", "meant"), [("htpt", "http"), ("web", 8000)])
def test_a_port_name_must_be_a_containers(name, meant):
    front = app("front", ports=[{"name": "http", "containerPort": 8000}])
    assert not found(front, service("front", "http"), listening=ON_8000)
    (finding,) = found(front, service("front", name), listening=ON_8000)
    assert patched(finding) == {"/spec/ports/0/targetPort": meant}


def test_a_wrong_protocol_is_named():
    (finding,) = found(
        app("front"), service("front"), listening={"front-0": [Listener("UDP", 8000)]}
    )
    assert patched(finding) == {"/spec/ports/0/protocol": "UDP"}


@pytest.mark.parametrize(("is_reachable", "causes"), [(False, ["localhost"]), (True, [])])
def test_a_server_on_localhost_is_a_finding_where_others_cannot_reach_it(is_reachable, causes):
    listening = {"front-0": [Listener("TCP", 8000, True, is_reachable)]}
    assert [
        each.cause for each in found(app("front"), service("front"), listening=listening)
    ] == causes


def test_an_optional_port_matters_only_when_it_is_called():
    objects = app("front"), service("front", (80, 8000, "http"), (443, 8443, "https"))
    assert not found(*objects, listening=ON_8000)
    (finding,) = found(*objects, listening=ON_8000, failures=refused(8443))
    assert "nothing listens there" in finding.summary
    assert not finding.is_outage


def test_a_working_port_for_metrics_does_not_hide_the_main_one():
    front = service("front", (80, 8080, "http"), (90, 9090, "metrics"))
    (finding,) = found(app("front"), front, listening={"front-0": [8000, 9090]})
    assert patched(finding) == {"/spec/ports/0/targetPort": 8000}


@pytest.mark.parametrize(
    "front",
    [
        app("front", up=5),
        app("front", ready=False),
        app("front", pods=2),
        app("front", up=30, ports=[{"containerPort": 8000}, {"containerPort": 8080}]),
    ],
    ids=["new", "unready", "partly-unknown", "opening-its-ports"],
)
def test_pods_that_may_yet_listen_get_no_finding(front):
    assert not found(front, service("front", 8080), listening=ON_8000)


def test_a_pod_that_listens_nowhere_must_be_called_and_meant_to_serve():
    silent = {"listening": {"front-0": []}}
    assert not found(app("front"), service("front"), **silent)
    assert found(app("front"), service("front"), ingress("front"), **silent)
    assert not found(app("front", image="pause:3"), service("front"), ingress("front"), **silent)


def test_only_an_ingress_uses_the_target_port_of_a_headless_service():
    objects = app("front"), service("front", 8080, clusterIP="None")
    assert not found(*objects, listening=ON_8000)
    assert found(*objects, ingress("front"), listening=ON_8000)


def test_the_finding_explains_a_caller_that_fails():
    objects = app("front"), service("front", 8080), app("web", ready=False), app("db", ready=False)
    failures = {"web-0": [failed(REFUSED, "shop/front", "TCP", 8080)]}
    (finding,) = found(*objects, listening=ON_8000, failures=failures)
    assert [each.name for each in finding.affects] == ["web"]


@pytest.mark.parametrize(
    ("now", "is_unknown"),
    [({"metadata": {}}, True), ({"metadata": {"deletionTimestamp": "now"}}, False), (None, False)],
)
def test_a_pod_that_has_just_ended_is_not_taken_for_one_with_unknown_ports(now, is_unknown):
    front = app("front")
    facts = facts_of(front, service("front"), answers={"/pods/front-0": now and front[1] | now})
    assert bool(facts.not_checked) == is_unknown


@pytest.mark.parametrize(("body", "why"), [(None, "only a kubelet"), ([], "cannot be read")])
def test_a_node_that_cannot_tell_is_not_checked(body, why):
    facts = facts_of(app("front"), service("front", 8080), answers={"/observations": body})
    (reason,) = facts.not_checked.values()
    assert why in reason


@pytest.mark.parametrize("one", [node(labels={"podling.io/hollow": "true"}), node(ready="Unknown")])
def test_hollow_and_dead_nodes_are_not_asked(one):
    assert not facts_of(one, app("front"), service("front", 8080)).answers


def test_a_command_that_runs_in_place_of_its_image_need_not_listen():
    front = app("front")
    event = made("Event", "e", involvedObject=front[1]["metadata"], reason="ImageNotPulled")
    assert not found(front, event, service("front"), ingress("front"), listening={"front-0": []})


def test_a_port_on_localhost_is_not_offered_beside_another():
    listening = {"web-0": [8000, Listener("TCP", 19999, only_localhost=True)]}
    (finding,) = found(app("web"), service("web", 8080), listening=listening)
    assert finding.summary.endswith("but its pods listen on 8000.")


@pytest.mark.parametrize(("notes", "causes"), [({ALL_PORTS: "true"}, []), ({}, ["target-port"])])
def test_the_placeholder_port_of_a_service_that_passes_on_all_ports_is_no_finding(notes, causes):
    front = service("front")
    front["metadata"]["annotations"] = notes
    front["spec"]["ports"] = [PLACEHOLDER_PORT]
    assert [each.cause for each in found(app("front"), front, listening=ON_8000)] == causes
