"""A cluster whose Python lacks the CEL library says so, and admits nothing unchecked."""

import json
from functools import partial

import pytest

from podling.cluster.clients.api_client import ApiProbe, ProbeError
from podling.cluster.layout import Layout
from podling.cluster.state import cluster_file
from tests import without_cel
from tests.controlplane.apiserver.admission.dynamic.hooks import (
    GROUP,
    applying,
    bound,
    checks,
    policy,
    rule,
)
from tests.e2e.shell import Shell
from tests.waiting import eventually

pytestmark = [pytest.mark.e2e, pytest.mark.ci]

CORE = "/api/v1/namespaces/default"
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
WIDGETS = "/apis/example.com/v1/widgets"
DEVICES = "/apis/resource.k8s.io/v1"
MISSING = "CEL is missing"


def named(name, **fields):
    return {"metadata": {"name": name}, **fields}


def webhook(resource):
    hook = {
        "name": "hook.example.com",
        "admissionReviewVersions": ["v1"],
        "clientConfig": {"url": "https://127.0.0.1:1"},
        "sideEffects": "None",
        "failurePolicy": "Ignore",
        "rules": [rule(resource, operations="CREATE")],
        "matchConditions": [{"name": "never", "expression": "false"}],
    }
    return named("hooks", webhooks=[hook])


def ignoring(resource, **spec):
    return bound(policy(rule(resource, operations="CREATE"), failurePolicy="Ignore", **spec))


def widgets():
    schema = {"type": "object", "x-kubernetes-validations": [{"rule": "true"}]}
    schema["properties"] = {"size": {"type": "integer"}}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    names = {"kind": "Widget", "plural": "widgets"}
    spec = {"group": "example.com", "scope": "Cluster", "names": names, "versions": [version]}
    return named("widgets.example.com", spec=spec)


SELECTORS = {"selectors": [{"cel": {"expression": "true"}}]}
CLAIM = {
    "devices": {"requests": [{"name": "a", "exactly": {"deviceClassName": "gpu"} | SELECTORS}]}
}
STORED = [
    (CRDS, widgets()),
    *ignoring("secrets", validations=checks("true"), variables=[{"name": "a", "expression": "1"}]),
    *ignoring("limitranges", mutations=[applying("Object{}")]),
    (f"{GROUP}/validatingwebhookconfigurations", webhook("resourcequotas")),
    (f"{GROUP}/mutatingwebhookconfigurations", webhook("endpoints")),
    (f"{DEVICES}/deviceclasses", named("gpu", spec=SELECTORS)),
    (f"{DEVICES}/namespaces/default/resourceclaims", named("gpu", spec=CLAIM)),
    (f"{DEVICES}/namespaces/default/resourceclaimtemplates", named("gpu", spec={"spec": CLAIM})),
]
"""An object of each kind that can have expressions, and the bindings of the policies."""
WITH_EXPRESSIONS = [(path, obj) for path, obj in STORED if not path.endswith("bindings")]
JUDGED = "secrets", "limitranges", "resourcequotas", "endpoints"
WIDGET = {"apiVersion": "example.com/v1", "kind": "Widget"}


def refusal(podling, method, path, body=None):
    """Send a request, and return the message of its error, or "" if it succeeds."""
    layout = Layout.at(podling.root)
    cluster = cluster_file.load(layout.cluster_file)
    content = json.dumps(body).encode() if body else b""
    try:
        ApiProbe.of(layout).send(method, cluster.api_address, cluster.api_port, path, content, 60)
    except ProbeError as error:
        return error.message
    return ""


def stored(podling, path):
    return json.loads(podling("kubectl", "get", "--raw", path))


def test_a_cluster_that_loses_cel_says_so_admits_nothing_unchecked_and_can_be_cleaned(
    podling, tmp_path
):
    lacking = Shell(podling.root, without_cel.install(tmp_path / "venv"))
    ask = partial(refusal, podling)
    assert MISSING not in podling("up", "--replicas=1", "--nodes=0")
    assert [ask("POST", path, obj) for path, obj in STORED] == [""] * len(STORED)
    held = WIDGET | {"metadata": {"name": "held", "finalizers": ["example.com/hold"]}}
    eventually(lambda: not ask("POST", WIDGETS, held), 60, lambda: "the CRD to be served")
    podling("down")

    said = lacking("up")
    # The cluster's Python counts, and not that of the command.
    status = podling("status", "--check", fails=True)
    assert "nothing is wrong" not in status
    for path, _ in WITH_EXPRESSIONS:
        told = f"{MISSING} on replica-1, so these {path.split('/')[-1]} cannot be enforced"
        assert told in said and told in status

    for resource in JUDGED:
        why = ask("POST", f"{CORE}/{resource}", named("new"))
        assert "cannot enforce the" in why and MISSING in why, resource
    assert ask("POST", f"{CORE}/configmaps", named("unmatched")) == ""
    assert MISSING in ask("POST", WIDGETS, WIDGET | named("new"))
    assert_only_deletion_changes(podling, f"{WIDGETS}/held")

    for path, obj in STORED:
        at = f"{path}/{obj['metadata']['name']}"
        if not path.endswith(("definitions", "bindings")):  # Finalizers need such updates.
            labeled = obj | {"metadata": stored(podling, at)["metadata"] | {"labels": {"a": "b"}}}
            assert ask("PUT", at, labeled) == "", path
        assert ask("DELETE", at) == "", path
    eventually(lambda: not stored(podling, CRDS)["items"], 60, lambda: "the CRD to be deleted")
    for path, obj in WITH_EXPRESSIONS:
        assert MISSING in ask("POST", path, obj), path
    assert ask("POST", f"{CORE}/secrets", named("new")) == ""
    status = lacking("status", "--check")
    assert f"{MISSING} on replica-1, so admission policies" in status


def assert_only_deletion_changes(podling, path):
    def put(**changes):
        obj = stored(podling, path)
        obj["metadata"]["finalizers"] = []
        return refusal(podling, "PUT", path, obj | changes)

    assert MISSING in put()
    assert refusal(podling, "DELETE", path) == ""
    assert MISSING in put(size=2)
    assert put() == ""
    assert "not found" in refusal(podling, "GET", path)


def test_doctor_says_whether_cel_is_missing(podling, tmp_path):
    def finding(shell):
        printed = shell("doctor", "--image", "127.0.0.1:1/none", "-o", "json")
        return next(each for each in json.loads(printed)["checks"] if each["check"] == "CEL")

    missing = finding(Shell(podling.root, without_cel.install(tmp_path / "venv")))
    assert not missing["ok"] and "Python 3.14" in missing["remedy"]
    assert finding(podling)["ok"]
