"""Rarely used values that Kubernetes refuses, and that earlier releases may have stored."""

import json

import pytest

from podling.kube.kinds import DEPLOYMENT, NODE, POD
from tests.controlplane.apiserver.strategies.trying import (
    refusals,
    status_refusals,
    update_refusals,
)

CLAIMS = {"spec.resourceClaims": [{"name": name, "resourceClaimName": name} for name in "ab"]}
MIRROR = {"metadata.annotations": {"kubernetes.io/config.mirror": "x"}, "spec.nodeName": "a"}


def avoiding(value):
    text = value if isinstance(value, str) else json.dumps({"preferAvoidPods": [value]})
    return {"metadata.annotations": {"scheduler.alpha.kubernetes.io/preferAvoidPods": text}}


def signed(controller):
    return avoiding({"podSignature": {"podController": {"controller": controller}}})


def profile(length):
    local = {"type": "Localhost", "localhostProfile": "a" * length}
    return {"spec.securityContext.appArmorProfile": local}


def rollback(revision):
    return {"metadata.annotations": {"deprecated.deployment.rollback.to": revision}}


@pytest.mark.parametrize(
    ("kind", "valid", "invalid", "complaint"),
    [
        (NODE, avoiding(""), avoiding("x"), "annotations.AvoidPods: Invalid value"),
        (NODE, avoiding("null"), avoiding("[]"), "annotations.AvoidPods: Invalid value"),
        (NODE, avoiding("{}"), avoiding({}), "preferAvoidPods[0].PodSignature: Required value"),
        (NODE, signed(True), signed(False), "false: must point to a controller"),
        (POD, profile(4095), profile(4096), "may not be more than 4095 bytes"),
        (POD, MIRROR, MIRROR | CLAIMS, "static pods do not support resource claims"),
        (DEPLOYMENT, rollback("2"), rollback("x"), "must be the number of a revision"),
    ],
)
def test_a_wrong_value_is_refused_unless_it_is_already_stored(kind, valid, invalid, complaint):
    assert refusals(kind, valid) == []
    [refusal] = refusals(kind, invalid)
    assert complaint in refusal
    assert update_refusals(kind, {"metadata.labels.new": "label"}, invalid) == []


@pytest.mark.parametrize(
    ("valid", "invalid", "complaint"),
    [
        ("x.io/gpu", "x.io/other", "resource requests"),
        ("claim:a", "claim:a/r", "resource claims"),
        ("claim:b/r", "claim:b", "resource claims"),
    ],
)
def test_a_device_status_names_a_resource_of_its_container(valid, invalid, complaint):
    def status(name, container="c"):
        entry = {"name": container, "allocatedResourcesStatus": [{"name": name}]}
        return {"qosClass": "BestEffort", "containerStatuses": [entry]}

    resources = {
        "limits": {"x.io/gpu": "1"},
        "claims": [{"name": "a"}, {"name": "b", "request": "r"}],
    }
    pod = CLAIMS | {"spec.containers.0.name": "c", "spec.containers.0.resources": resources}
    [refusal] = status_refusals(POD, status(invalid), status(valid), pod)
    assert f"must match one of the container's {complaint}" in refusal
    for accepted in (status(valid), status(invalid), status("any", "unknown")):
        assert status_refusals(POD, accepted, status(invalid), pod) == []
