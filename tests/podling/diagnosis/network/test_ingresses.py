import pytest

from podling.kube.objects import acme
from tests.podling.diagnosis.cluster_picture import made
from tests.podling.diagnosis.network.shop import app, found, ingress, patched, service

FRONT = [*app("front"), service("front")]
BACKEND = "/spec/rules/0/http/paths/0/backend/service"


def secrets(*names):
    return {"/secrets?": {"rows": [{"cells": [each]} for each in names]}}


@pytest.mark.parametrize("name", ["fornt", "front-svc"])
def test_a_missing_service_gets_the_nearest_name(name):
    assert patched(*found(FRONT, ingress(name))) == {f"{BACKEND}/name": "front"}
    assert not found(FRONT, ingress(name, age=5))


def test_a_service_in_another_namespace_is_named():
    (finding,) = found(service("front", namespace="default"), ingress("front"))
    assert finding.summary.endswith("in its namespace. There is one in default.")


@pytest.mark.parametrize("port", [8000, "http"])
def test_a_missing_port_is_replaced_by_the_services(port):
    assert patched(*found(FRONT, ingress("front", port))) == {f"{BACKEND}/port": {"number": 80}}


def test_backends_that_need_no_port_or_service_are_no_finding():
    assert not found(service("front", type="ExternalName"), ingress("front", 443))
    assert not found(ingress("redirect", "use-annotation"))


def test_a_missing_certificate_is_found_by_names_alone():
    site = ingress("front", tls=[{"secretName": "cert"}])
    assert not found(FRONT, site, answers=secrets("cert"))
    assert "create secret tls cert" in found(FRONT, site, answers=secrets())[0].remedy
    assert patched(*found(FRONT, site, answers=secrets("certs"))) == {
        "/spec/tls/0/secretName": "certs"
    }


@pytest.mark.parametrize(("age", "count"), [(100, 0), (700, 1)])
def test_cert_manager_gets_time_to_issue(age, count):
    issued = {"cert-manager.io/issuer": "acme"}
    site = ingress("front", age=age, annotations=issued, tls=[{"secretName": "cert"}])
    assert len(found(FRONT, site, answers=secrets())) == count


def ordered(problem="", *, age=100, has=(), is_on=True):
    notes = {acme.WANTED: "true", acme.PROBLEM: problem}
    site = ingress("front", age=age, annotations=notes, tls=[{"secretName": "cert"}])
    settings = {"/configmaps?": {"rows": [{"cells": [acme.SETTINGS]}] * is_on}}
    return found(FRONT, site, answers=secrets(*has) | settings)


@pytest.mark.parametrize(("has", "cause"), [((), "acme-certificate"), (["cert"], "acme-renewal")])
def test_a_problem_of_acme_is_a_finding_with_its_cause_and_remedy(has, cause):
    (finding,) = ordered("Port 80 is closed.\nOpen it.\nIt has no address.\nAdd one.", has=has)
    assert (finding.cause, finding.remedy) == (cause, "Open it.")
    assert finding.summary.endswith("certificate. Port 80 is closed.")
    assert finding.evidence == ("It has no address.",)
    (finding,) = ordered(has=has, is_on=False)
    assert (finding.cause, "--acme-email" in finding.remedy) == (cause, True)


def test_acme_gets_time_to_issue():
    assert not ordered()
    assert not ordered(age=700, has=["cert"])
    assert [each.cause for each in ordered(age=700)] == ["acme-certificate"]


def test_an_ingress_without_a_class_needs_a_default():
    own = made("IngressClass", "podling", namespace="", spec={"controller": "podling.io/ingress"})
    assert patched(*found(FRONT, own, ingress("front"))) == {"/spec/ingressClassName": "podling"}
    own["metadata"]["annotations"] = {"ingressclass.kubernetes.io/is-default-class": "true"}
    assert not found(FRONT, own, ingress("front"))


def test_a_missing_class_stays_a_problem_of_the_cluster():
    assert not found(FRONT, ingress("front", ingressClassName="nginx"))
