"""Service accounts: their lifecycle, their tokens, token mounts in pods, and access reviews."""

import json
import re

import jwt
import pytest
from jwt import PyJWKSet

from podling.tools.conformance.client import Client, Json, StatusError, eventually
from podling.tools.conformance.containers import finish, log, output
from podling.tools.conformance.workloads import NOWHERE, container, pod

TOKEN_FOLDER = "/var/run/secrets/kubernetes.io/serviceaccount"
TOKEN_MOUNT = [{"name": "tokens", "mountPath": "/tokens"}]
RBAC = "/apis/rbac.authorization.k8s.io/v1"

DISCOVER = """
import base64, json, ssl, urllib.request

FOLDER = "/var/run/secrets/kubernetes.io/serviceaccount"
token, own = (open(path).read() for path in ("/tokens/token", FOLDER + "/token"))
claims = token.split(".")[1]
issuer = json.loads(base64.urlsafe_b64decode(claims + "=" * (-len(claims) % 4)))["iss"]
trust = ssl.create_default_context(cafile=FOLDER + "/ca.crt")

def fetch(url):
    request = urllib.request.Request(url, headers={"authorization": "Bearer " + own})
    return json.load(urllib.request.urlopen(request, context=trust, timeout=10))

document = fetch(issuer + "/.well-known/openid-configuration")
keys = fetch(document["jwks_uri"])
print(json.dumps({"token": token, "document": document, "keys": keys}))
"""


def projected_token(**fields: object) -> Json:
    """A volume with a token of the pod's service account."""
    source = {"serviceAccountToken": {"path": "token", **fields}}
    return {"name": "tokens", "projected": {"sources": [source]}}


def accounts(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/serviceaccounts"


@pytest.mark.upstream(
    "[sig-auth] ServiceAccounts should run through the lifecycle of a ServiceAccount [Conformance]",
    needs="A",
)
def test_lifecycle(kube: Client, namespace: str) -> None:
    path, mine = accounts(namespace), {"labelSelector": f"of={namespace}"}
    with kube.watch(path, **mine) as events:
        made = kube.create(path, {"metadata": {"name": "a", "labels": {"of": namespace}}})
        assert kube.get(f"{path}/a")["metadata"]["uid"] == made["metadata"]["uid"]
        patched = kube.patch(f"{path}/a", {"automountServiceAccountToken": False}, "strategic")
        assert int(patched["metadata"]["resourceVersion"]) > int(
            made["metadata"]["resourceVersion"]
        )
        (found,) = kube.get("/api/v1/serviceaccounts", **mine)["items"]
        assert (found["metadata"]["name"], found["automountServiceAccountToken"]) == ("a", False)
        kube.delete(path, **mine)
        assert [next(events)["type"] for _ in range(3)] == ["ADDED", "MODIFIED", "DELETED"]


@pytest.mark.upstream(
    "[sig-auth] ServiceAccounts should update a ServiceAccount [Conformance]", needs="A"
)
def test_update(kube: Client, namespace: str) -> None:
    path = accounts(namespace)
    made = kube.create(path, {"metadata": {"name": "a"}, "automountServiceAccountToken": False})
    assert made["automountServiceAccountToken"] is False
    updated = kube.update_on_conflict(
        f"{path}/a", lambda found: found.update(automountServiceAccountToken=True)
    )
    assert updated["automountServiceAccountToken"] is True


@pytest.mark.upstream(
    "[sig-auth] ServiceAccounts should allow opting out of API token automount [Conformance]",
    needs="A",
)
def test_token_mounted_or_not(kube: Client, namespace: str) -> None:
    kube.create(
        accounts(namespace), {"metadata": {"name": "yes"}, "automountServiceAccountToken": True}
    )
    kube.create(
        accounts(namespace), {"metadata": {"name": "no"}, "automountServiceAccountToken": False}
    )
    said_by_pod = {
        "silent": {},
        "yes": {"automountServiceAccountToken": True},
        "no": {"automountServiceAccountToken": False},
    }
    for account in ("default", "yes", "no"):
        for word, said in said_by_pod.items():
            spec = pod(serviceAccountName=account, **said, **NOWHERE)
            made = kube.create(
                f"/api/v1/namespaces/{namespace}/pods",
                {"metadata": {"name": f"{account}-{word}"}, "spec": spec},
            )
            mounts = [
                mount["mountPath"]
                for mount in made["spec"]["containers"][0].get("volumeMounts", [])
            ]
            wanted = account != "no" if word == "silent" else word == "yes"
            assert (TOKEN_FOLDER in mounts) == wanted, f"account says {account}, pod says {word}"


@pytest.mark.upstream(
    "[sig-auth] ServiceAccounts should create a serviceAccountToken and ensure a successful TokenReview [Conformance]",
    needs="A",
)
def test_token_review(kube: Client, namespace: str) -> None:
    def review(token: str) -> Json:
        reviewed = kube.create(
            "/apis/authentication.k8s.io/v1/tokenreviews", {"spec": {"token": token}}
        )
        status: Json = reviewed["status"]
        return status

    kube.create(accounts(namespace), {"metadata": {"name": "a"}})
    token = kube.create(f"{accounts(namespace)}/a/token", {"spec": {}})["status"]["token"]
    status = review(token)
    assert status["authenticated"] is True
    assert not status.get("error")
    assert status["user"]["username"] == f"system:serviceaccount:{namespace}:a"
    assert not review(token[:-8] + "aaaaaaaa").get("authenticated")


@pytest.mark.upstream(
    "[sig-auth] ServiceAccounts should guarantee kube-root-ca.crt exist in any namespace [Conformance]",
    needs="C",
)
def test_root_certificate(kube: Client, namespace: str) -> None:
    path = f"/api/v1/namespaces/{namespace}/configmaps/kube-root-ca.crt"
    original = kube.get(path)
    assert "BEGIN CERTIFICATE" in original["data"]["ca.crt"]
    kube.delete(path)
    eventually(
        lambda: kube.get(path)["metadata"]["uid"] != original["metadata"]["uid"], "created again"
    )
    kube.update(path, {"metadata": {"name": "kube-root-ca.crt"}, "data": {"ca.crt": ""}})
    eventually(lambda: kube.get(path)["data"] == original["data"], "put right")


@pytest.mark.upstream(
    "[sig-auth] SubjectReview should support SubjectReview API operations [Conformance]", needs="A"
)
def test_subject_access_reviews(kube: Client, namespace: str) -> None:
    kube.create(accounts(namespace), {"metadata": {"name": "a"}})
    user = f"system:serviceaccount:{namespace}:a"
    groups = [
        "system:authenticated",
        "system:serviceaccounts",
        f"system:serviceaccounts:{namespace}",
    ]
    asked = {"verb": "list", "resource": "configmaps", "namespace": namespace, "version": "v1"}
    body = {"metadata": {}, "spec": {"resourceAttributes": asked, "user": user, "groups": groups}}
    try:
        kube.impersonating(user, *groups).get(f"/api/v1/namespaces/{namespace}/configmaps")
        allowed = True
    except StatusError as error:
        assert error.code == 403
        allowed = False

    api = "/apis/authorization.k8s.io/v1"
    assert kube.create(f"{api}/subjectaccessreviews", body)["status"]["allowed"] == allowed
    local = kube.create(f"{api}/namespaces/{namespace}/localsubjectaccessreviews", body)
    assert local["status"]["allowed"] == allowed


@pytest.mark.upstream(
    "[sig-auth] ServiceAccounts should mount an API token into pods [Conformance]", needs="R"
)
def test_token_in_a_pod(kube: Client, namespace: str) -> None:
    kube.create(accounts(namespace), {"metadata": {"name": "a"}})
    reader = container(f"cd {TOKEN_FOLDER}; cat token; echo; cat namespace; echo; cat ca.crt")
    ended = finish(kube, namespace, pod(reader, serviceAccountName="a"))
    name = ended["metadata"]["name"]
    token, its_namespace, authority = log(kube, namespace, name).split("\n", 2)
    root = kube.get(f"/api/v1/namespaces/{namespace}/configmaps/kube-root-ca.crt")
    assert (its_namespace, authority) == (namespace, root["data"]["ca.crt"])

    reviews = "/apis/authentication.k8s.io/v1/tokenreviews"
    status = kube.create(reviews, {"spec": {"token": token}})["status"]
    assert status["authenticated"] is True
    user, everybody = status["user"], "system:serviceaccounts"
    assert user["username"] == f"system:serviceaccount:{namespace}:a"
    assert {"system:authenticated", everybody, f"{everybody}:{namespace}"} <= set(user["groups"])
    extra = {key.partition("/")[2]: value for key, value in user["extra"].items()}
    assert extra["credential-id"][0].startswith("JTI=")
    assert (extra["pod-name"], extra["pod-uid"]) == ([name], [ended["metadata"]["uid"]])
    assert extra["node-name"] == [ended["spec"]["nodeName"]]


@pytest.mark.upstream(
    "[sig-auth] ServiceAccounts should mount projected service account token [Conformance]",
    needs="R",
)
def test_projected_token(kube: Client, namespace: str) -> None:
    reader = container("cat /tokens/token", volumeMounts=TOKEN_MOUNT)
    said = output(kube, namespace, reader, volumes=[projected_token(expirationSeconds=3600)])
    assert re.fullmatch(r"[\w-]+\.[\w-]+\.[\w-]+", said)


@pytest.mark.upstream(
    "[sig-auth] ServiceAccounts ServiceAccountIssuerDiscovery should support OIDC discovery of service account issuer [Conformance]",
    needs="N",
)
def test_issuer_discovered(kube: Client, namespace: str) -> None:
    """A pod discovers the public keys of its token's issuer, and those keys verify the token."""
    role, bindings = "system:service-account-issuer-discovery", f"{RBAC}/clusterrolebindings"
    subject = {"kind": "ServiceAccount", "name": "default", "namespace": namespace}
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role}
    body = {"metadata": {"name": namespace}, "subjects": [subject], "roleRef": reference}
    kube.create(bindings, body)
    try:
        follower = {**container(volumeMounts=TOKEN_MOUNT), "command": ["python3", "-c", DISCOVER]}
        volume = projected_token(expirationSeconds=600, audience="oidc-discovery-test")
        found = json.loads(output(kube, namespace, follower, volumes=[volume]))
    finally:
        kube.delete(f"{bindings}/{namespace}")
    key = PyJWKSet.from_dict(found["keys"])[jwt.get_unverified_header(found["token"])["kid"]]
    issuer = found["document"]["issuer"]
    claims = jwt.decode(found["token"], key, audience="oidc-discovery-test", issuer=issuer)
    assert claims["sub"] == f"system:serviceaccount:{namespace}:default"
