"""What a project's user is told of a finding."""

import pytest

from podling.deploy.live import Live
from podling.deploy.status import findings
from podling.diagnosis.facts import Question
from podling.diagnosis.findings import Finding, Subject
from podling.kube import kinds
from tests.podling.deploy import made_projects
from tests.podling.deploy.simulated_projects import service

WEB = Subject("Deployment", "shop", "web")
KUBECTL = "podling kubectl -n shop"


def told(cause, summary="shop/web fails.", remedy="Wait.", evidence=(), subject=WEB):
    made = [it for it in made_projects.objects(service("web")) if it["kind"] == "Deployment"]
    found = Finding(cause, subject, summary, remedy, evidence)
    return findings.for_user(found, Live("shop", {kinds.DEPLOYMENT: made}), is_compose=True)


@pytest.mark.parametrize("cause", ["lookup", "service-port", "command", "refused", "of-tomorrow"])
def test_a_text_that_may_quote_a_variable_or_a_command_is_replaced(cause):
    remedy = f"Correct the variable: {KUBECTL} set env deployment/web URL=hunter2"
    assert "hunter2" not in str(told(cause, 'shop/web has "hunter2".', remedy, ("hunter2",)))


def test_the_log_is_quoted_but_not_the_probe():
    evidence = "probe (redis-cli -a hunter2 ping): refused", "log: loading"
    assert told("readiness-probe", evidence=evidence).evidence == ["log: loading"]


@pytest.mark.parametrize(
    ("cause", "remedy", "expected"),
    [
        (
            "crash",
            f"Read it: {KUBECTL} logs web-1 -c web",
            "Read it: podling project logs shop web",
        ),
        ("stale-config", f"Do: {KUBECTL} rollout restart", "Do: podling project restart shop web"),
        ("memory", f"Raise it: {KUBECTL} patch deployment/web", "in the compose file, and deploy"),
        ("node-down", "Start it with: podling up", "takes an administrator. Start it with"),
        ("network-policy", "Allow it: echo '{}' | podling kubectl apply -f -", "Allow it."),
    ],
)
def test_a_remedy_is_one_for_a_project_s_user_or_names_the_administrator(cause, remedy, expected):
    shown = told(cause, remedy=remedy).remedy
    assert expected in shown
    assert "kubectl" not in shown


@pytest.mark.parametrize(
    ("path", "asked"),
    [
        ("/api/v1/namespaces/shop/pods/web/log?a=b", "/api/v1/namespaces/shop/pods/web/log?a=b"),
        ("/api/v1/configmaps?a=b", "/api/v1/namespaces/shop/configmaps?a=b"),
        ("/api/v1/namespaces/shop-2/secrets", None),
        ("/api/v1/namespaces/default/secrets", None),
        ("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", None),
    ],
)
def test_the_rules_get_no_answer_about_another_namespace(path, asked):
    question = findings.scoped(Question(path, ""), "shop")
    assert (question and question.path) == asked
