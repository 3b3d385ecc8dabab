"""What `status` says about the projects that an earlier release has deployed."""

from collections import defaultdict

from podling.diagnosis import open_projects
from podling.diagnosis.facts import Facts
from podling.kube import kinds
from podling.kube.objects.project_users import CONFINED, LIMITED
from podling.kube.objects.service_annotations import FALLBACK, HOST_PORTS

AS_DEPLOYED = {"automountServiceAccountToken": False, "enableServiceLinks": False}
TO_ALL = {"ports": [{"port": 6379, "protocol": "TCP"}]}


def named(name, spec, annotations):
    labels = {"app.kubernetes.io/instance": "shop"}
    metadata = {"name": name, "namespace": "shop", "labels": labels, "annotations": annotations}
    return {"metadata": metadata, "spec": spec}


def notes(objects):
    return list(open_projects.notes(Facts(defaultdict(list, objects), 0.0)))


def of_pod(annotations, spec=AS_DEPLOYED):
    return notes({kinds.POD: [named("web", spec, annotations)]})


def of_port(published, rule, ingresses=()):
    service = named("cache", {}, {HOST_PORTS: published})
    policy = named("cache-default", {"ingress": [rule]}, {FALLBACK: "true"})
    return notes(
        {kinds.SERVICE: [service], kinds.NETWORK_POLICY: [policy], kinds.INGRESS: ingresses}
    )


def test_the_pods_of_an_earlier_deploy_are_named_with_the_remedy():
    (note,) = of_pod({})
    assert "shop" in note and "files" in note and "podling deploy" in note
    assert "servers" not in note
    assert "servers" in of_pod({CONFINED: "always"}, {})[0]
    job = {"jobTemplate": {"spec": {"template": named("", AS_DEPLOYED, {})}}}
    assert notes({kinds.CRON_JOB: [named("nightly", job, {})]}) == [note]


def test_limited_pods_and_those_of_a_chart_are_not():
    assert of_pod({LIMITED: "true", CONFINED: "always"}) == of_pod({}, {}) == []


def test_a_port_at_localhost_is_named_while_its_policy_admits_other_projects():
    local = "127.0.0.1:6000:6379/TCP"
    assert "the port 6379 of cache" in of_port(local, TO_ALL)[0]
    assert of_port(local, TO_ALL | {"from": [{"podSelector": {}}]}) == []
    assert of_port(f"{local},0.0.0.0:6001:6379/TCP", TO_ALL) == []
    backend = {"service": {"name": "cache", "port": {"number": 6379}}}
    ingress = named("domain", {"rules": [{"http": {"paths": [{"backend": backend}]}}]}, {})
    assert of_port(local, TO_ALL, [ingress]) == []
