"""Runs the rules of this package."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from podling.diagnosis.facts import Facts
from podling.diagnosis.findings import Finding
from podling.diagnosis.network import (
    dependencies,
    dns_policies,
    https_backends,
    ingresses,
    lookups,
    policies,
    probe_ports,
    service_ports,
    service_selectors,
    target_ports,
    unserved_ports,
)
from podling.diagnosis.network.scene import Scene
from podling.diagnosis.workloads import Workload


def find(facts: Facts, workloads: Sequence[Workload]) -> Iterator[Finding]:
    scene = Scene(facts, workloads)
    if of_services := [*service_selectors.find(scene), *target_ports.find(scene)]:
        calls = dependencies.failing_services(scene)
        for each in of_services:
            callers = (caller for caller, called in calls.items() if str(each.subject) in called)
            yield replace(each, affects=frozenset(callers))
    for rules in (probe_ports, ingresses, https_backends, unserved_ports):
        yield from rules.find(scene)
    for rules in (lookups, dns_policies, service_ports, policies):
        yield from rules.find(scene)
