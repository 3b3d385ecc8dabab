from typing import Any

import pytest

from podling.controlplane.apiserver.admission.rules import pod_credentials
from podling.controlplane.apiserver.authorization.bootstrap_policy.rules import allow
from podling.controlplane.apiserver.authorization.rbac import RbacAuthorizer, RbacIndex
from podling.kube.objects import errors
from podling.kube.objects.meta import MIRROR, Object
from tests.controlplane.apiserver.admission.rules.writes import Existing, named, write
from tests.controlplane.apiserver.authorization.rbac_objects import binding, role

SIGNER = "example.com/signer"
VOLUMES = [
    {"projected": {"sources": [{"serviceAccountToken": {"audience": "vault"}}]}},
    {"projected": {"sources": [{"serviceAccountToken": {}}]}},
    {"projected": {"sources": [{"podCertificate": {"signerName": SIGNER}}]}},
    {"csi": {"driver": "inline"}},
    {"persistentVolumeClaim": {"claimName": "claim"}},
]
POD = {"serviceAccountName": "app", "nodeName": "n1"}
STATIC = named("static", "web", spec=POD)
STATIC["metadata"]["annotations"] = {MIRROR: "hash"}


def driver(name: str, audience: str) -> Object:
    return named(name, spec={"tokenRequests": [{"audience": audience}]})


EXISTING = Existing(
    {
        "nodes": [named("n1")],
        "pods": [
            named("mine", "web", spec={**POD, "volumes": VOLUMES}),
            named("others", "web", spec={**POD, "nodeName": "n2"}),
            STATIC,
        ],
        "serviceaccounts": [named("app", "web")],
        "persistentvolumeclaims": [named("claim", "web", spec={"volumeName": "pv"})],
        "persistentvolumes": [named("pv", spec={"csi": {"driver": "disks"}})],
        "csidrivers.storage.k8s.io": [driver("inline", "a"), driver("disks", "b")],
    }
)
INDEX = RbacIndex()
INDEX.load(
    [
        role(
            "more",
            allow("request-serviceaccounts-token-audience", "core", "registry", "app"),
            allow(
                "request-serviceaccounts-podcertificate-signer",
                "certificates.k8s.io",
                "example.com:more",
            ),
        ),
        binding("more", "ClusterRole/more", "Group/system:nodes"),
    ]
)
AUTHORIZER = RbacAuthorizer(INDEX)


def request_token(pod: str, *audiences: str, **ref: Any) -> None:
    bound = {"apiVersion": "v1", "kind": "Pod", "name": pod, "uid": f"uid-of-{pod}", **ref}
    obj = {"spec": {"boundObjectRef": bound, "audiences": list(audiences)}}
    admission = write("CREATE serviceaccounts/token web/app", obj)
    pod_credentials.check(admission, EXISTING, AUTHORIZER)


def request_certificate(pod: str, **changed: str) -> None:
    spec = {
        "nodeName": "n1",
        "nodeUID": "uid-of-n1",
        "podName": pod,
        "podUID": f"uid-of-{pod}",
        "serviceAccountName": "app",
        "serviceAccountUID": "uid-of-app",
        "signerName": SIGNER,
        **changed,
    }
    admission = write("CREATE podcertificaterequests.certificates.k8s.io web/r", {"spec": spec})
    pod_credentials.check(admission, EXISTING, AUTHORIZER)


@pytest.mark.parametrize("audience", ["", "vault", "a", "b", "registry"])
def test_a_node_gets_the_tokens_that_its_pods_declare(audience: str) -> None:
    request_token("mine", audience)


@pytest.mark.parametrize(
    ("pod", "audiences", "ref", "text"),
    [
        ("mine", [], {"kind": "Node"}, "node requested token not bound to a pod"),
        ("mine", [], {"uid": ""}, "node requested token with a pod binding without a uid"),
        ("mine", [], {"uid": "old"}, "the UID in the bound object reference (old) does not match"),
        ("others", [], {}, "node requested token bound to a pod scheduled on a different node"),
        ("mine", ["vault", "a"], {}, "node may only request 0 or 1 audiences"),
        ("mine", ["x"], {}, 'is not authorized to request tokens for audience "x"'),
    ],
)
def test_a_node_gets_no_other_tokens(
    pod: str, audiences: list[str], ref: dict[str, str], text: str
) -> None:
    with pytest.raises(errors.Forbidden) as caught:
        request_token(pod, *audiences, **ref)
    assert text in caught.value.message


def test_a_node_gets_the_certificates_that_its_pods_declare() -> None:
    request_certificate("mine")
    request_certificate("mine", signerName="example.com/more")


@pytest.mark.parametrize(
    ("pod", "changed", "text"),
    [
        ("mine", {"nodeName": "n2"}, 'which is not the requesting node "n1"'),
        ("others", {}, 'pod "web/others" is not running on node "n1"'),
        ("static", {}, 'pod "web/static" is a mirror pod'),
        ("mine", {"serviceAccountName": "x"}, 'serviceAccountName ("x") that differs'),
        ("mine", {"signerName": "x/y"}, 'podCertificate projected volume for signer "x/y"'),
    ],
)
def test_a_node_gets_no_other_certificates(pod: str, changed: dict[str, str], text: str) -> None:
    with pytest.raises(errors.Forbidden) as caught:
        request_certificate(pod, **changed)
    assert text in caught.value.message


@pytest.mark.parametrize("field", ["nodeUID", "podUID", "serviceAccountUID"])
def test_what_may_only_be_news_can_be_tried_again(field: str) -> None:
    with pytest.raises(errors.Conflict):
        request_certificate("mine", **{field: "newer"})
