"""Which of a pod's addresses, ports and conditions are published."""

from random import Random

from podling.controlplane.controllers.services import topology_hints
from podling.controlplane.controllers.services.endpointslice import plan_slices
from tests.controlplane.controllers.objects import pod, service
from tests.twin import objects as a


def plan(web, member, *slices):
    return plan_slices(web, [member], slices, {}, 100, Random(0))


def test_a_named_port_is_that_of_the_container_before_the_host_or_a_sidecar():
    ports = [{"name": "http", "containerPort": 1, "hostPort": 2}]
    sidecar = {"restartPolicy": "Always", "ports": [{"name": "http", "containerPort": 3}]}
    web = service(ports=[{"name": "front", "port": 4, "nodePort": 5, "targetPort": "http"}])
    [made] = plan(web, pod(ports=ports, initContainers=[sidecar])).create
    assert made["ports"] == [{"name": "front", "protocol": "TCP", "port": 1}]


def test_a_pod_that_still_initializes_can_be_published_for_its_peers():
    web = service(publishNotReadyAddresses=True)
    [made] = plan(web, pod(phase="Pending", ready=False)).create
    assert made["endpoints"][0]["conditions"]["ready"]


def test_a_pod_that_serves_while_it_terminates_gets_no_hints():
    [made] = plan(service(trafficDistribution="PreferSameNode"), pod(deleting=True)).create
    assert "hints" not in made["endpoints"][0]


def test_the_slice_of_an_earlier_service_of_that_name_is_replaced():
    member = pod()
    [earlier] = plan(service(), member).create
    found = plan(service(), member, earlier)
    assert (len(found.create), found.update, found.delete) == (1, [], [earlier])


def test_the_older_annotation_for_hints_overrules_the_newer():
    notes = {
        "service.kubernetes.io/topology-mode": "Auto",
        "service.kubernetes.io/topology-aware-hints": "Disabled",
    }
    assert not topology_hints.is_wanted(a.meta(service(), annotations=notes))
