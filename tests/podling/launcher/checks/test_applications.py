"""The facts about applications are gathered from the API, and what cannot be is said."""

import pytest

from podling.diagnosis.diagnose import RULE_FAILED
from podling.diagnosis.facts import LISTED, Facts
from podling.diagnosis.findings import Diagnosis, Finding, Subject
from podling.kube import kinds
from podling.launcher.checks import applications
from tests.podling.diagnosis.cluster_picture import NOW, made
from tests.podling.diagnosis.network.shop import ingress, service


def examine(served, *objects, cut=False):
    for kind in {kinds.INGRESS, kinds.SERVICE, kinds.POD}:
        items = [each for each in objects if each["kind"] == kind.kind]
        listed = {"metadata": {"continue": "more" if cut else ""}, "items": items}
        served.front.answers[f"GET {kind.path()}"] = lambda _, listed=listed: (200, listed)
    return applications.examine(served.layout, served.cluster, NOW)


def secure_site():
    site = ingress("web", tls=[{"secretName": "site-tls"}])
    site["status"] = {"loadBalancer": {"ingress": [{"ip": "127.1.0.2"}]}}
    return site, service("web", selector={"app": "web"})


def test_an_empty_cluster_has_no_findings_and_nothing_unchecked(served):
    assert applications.examine(served.layout, served.cluster, NOW) == Diagnosis()


def test_a_missing_secret_is_found_by_a_question_and_no_value_is_read(served):
    assert "site-tls" in str(examine(served, *secure_site()).findings)
    named = {"namespace": "shop", "name": "site-tls"}
    named["annotations"] = {"kubectl.kubernetes.io/last-applied-configuration": "hunter2"}
    served.api.add(kinds.SECRET, {"metadata": named, "data": {"a": "aHVu"}})
    assert "site-tls" not in str(examine(served, *secure_site()).findings)

    facts = Facts(dict.fromkeys(LISTED, ()), NOW)
    facts.names(kinds.SECRET, "shop")
    (question,) = facts.questions
    with applications.ApiProbe.of(served.layout).session(60) as session:
        place = served.cluster.api_address, served.cluster.api_port
        body = session.get(*place, question.path, question.accept)
    assert b"site-tls" in body and b"hunter2" not in body and b"aHVu" not in body


def test_a_question_that_is_refused_leads_to_no_finding_and_is_said(served):
    refusal = 403, {"message": "no\x07!"}
    served.front.answers["GET /api/v1/namespaces/shop/secrets"] = lambda _: refusal
    found = examine(served, *secure_site())
    assert "site-tls" not in str(found.findings)
    assert "not checked: the Secrets in shop: no\\x07!" in found.not_checked


@pytest.mark.parametrize("is_down", [True, False], ids=["no API", "too many objects"])
def test_without_all_objects_nothing_is_judged(served, is_down):
    if is_down:
        served.front.close()
    found, (why,), *_ = examine(served, *secure_site(), cut=True)
    assert not found
    assert ("does not answer" if is_down else "there are more than 10000 pods") in why


def test_commands_name_a_cluster_that_is_not_the_usual_one(served, monkeypatch):
    remedy = "See podling up: echo x | podling kubectl apply && podling kubectl get"
    found = Diagnosis((Finding("crash", Subject("Pod", "shop", "web"), "", remedy),))
    program = f"podling --dir {served.layout.root} kubectl"
    (aimed,) = applications.aimed_at(served.layout, found).findings
    assert aimed.remedy == f"See podling up: echo x | {program} apply && {program} get"
    monkeypatch.setenv("PODLING_DIR", f"{served.layout.root}/")
    assert applications.aimed_at(served.layout, found) == found


def test_an_object_that_no_rule_expects_is_said_instead_of_raised(served):
    (why,) = examine(served, made("Service", "odd", spec=7)).not_checked
    assert RULE_FAILED in why
