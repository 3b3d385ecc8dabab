"""Scheduling predicates: resources, node selectors and host ports."""

import pytest

from podling.tools.conformance.client import Client
from podling.tools.conformance.placement import no_place, nodes, on, place, resource, taking
from podling.tools.conformance.workloads import container, pod


@pytest.mark.upstream(
    "[sig-scheduling] SchedulerPredicates validates that NodeSelector is respected if matching [Conformance] [Serial]",
    needs="S",
)
def test_node_selector(kube: Client, namespace: str) -> None:
    node = nodes(kube)[-1]
    kube.patch(f"/api/v1/nodes/{node}", {"metadata": {"labels": {namespace: "42"}}})
    try:
        assert place(kube, namespace, "a", pod(nodeSelector={namespace: "42"})) == node
    finally:
        kube.patch(f"/api/v1/nodes/{node}", {"metadata": {"labels": {namespace: None}}})


@pytest.mark.upstream(
    "[sig-scheduling] SchedulerPredicates validates that NodeSelector is respected if not matching [Conformance] [Serial]",
    needs="S",
)
def test_node_selector_without_node(kube: Client, namespace: str) -> None:
    no_place(kube, namespace, "a", pod(nodeSelector={namespace: "nonempty"}))


@pytest.mark.upstream(
    "[sig-scheduling] SchedulerPredicates validates that there exists conflict between pods with same hostPort and protocol but one using 0.0.0.0 hostIP [Conformance] [Serial]",
    needs="S",
)
def test_host_port_on_every_address(kube: Client, namespace: str) -> None:
    node = nodes(kube)[0]
    port = {"containerPort": 8080, "hostPort": 54322, "protocol": "TCP"}
    place(
        kube,
        namespace,
        "everywhere",
        pod(container(ports=[{**port, "hostIP": "0.0.0.0"}]), **on(node)),
    )
    no_place(
        kube,
        namespace,
        "on-loopback",
        pod(container(ports=[{**port, "hostIP": "127.0.0.1"}]), **on(node)),
    )


@pytest.mark.upstream(
    "[sig-scheduling] SchedulerPredicates validates resource limits of pods that are allowed to run [Conformance] [Serial]",
    needs="S",
)
def test_resources_of_full_nodes(kube: Client, namespace: str) -> None:
    names = nodes(kube)
    with resource(kube, 10, *names) as name:
        for index, node in enumerate(names):
            place(kube, namespace, f"filler-{index}", taking({name: "7"}, **on(node)))
        no_place(kube, namespace, "one-more", taking({name: "5"}))
