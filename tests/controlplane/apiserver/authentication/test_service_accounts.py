"""Tokens of service accounts, from the request to the caller that they make."""

from typing import Any

import jwt
import pytest

from podling.controlplane.apiserver.authentication.token_keys import TokenKeys
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import NOW, PODS, TOKEN_KEY, Api
from tests.manifests import pod

pytestmark = pytest.mark.whole_api

ACCOUNTS = "/api/v1/namespaces/default/serviceaccounts"
REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
ISSUER = "https://kubernetes.default.svc.cluster.local"


@pytest.fixture
async def account(api: Api) -> Object:
    return await api.create(ACCOUNTS, {"metadata": {"name": "robot"}})


async def token(api: Api, **spec: Any) -> str:
    issued = await api.create(f"{ACCOUNTS}/robot/token", {"spec": spec})
    text: str = issued["status"]["token"]
    return text


async def review(api: Api, text: str, **spec: Any) -> Object:
    status: Object = (await api.create(REVIEWS, {"spec": {"token": text, **spec}}))["status"]
    return status


async def test_a_token_stands_for_its_account(api: Api, account: Object) -> None:
    issued = await api.create(f"{ACCOUNTS}/robot/token", {"spec": {}})
    assert issued["spec"] == {
        "audiences": [ISSUER],
        "expirationSeconds": 3600,
        "boundObjectRef": None,
    }
    assert issued["status"]["expirationTimestamp"] == "2023-11-14T23:13:20Z"
    status = await review(api, issued["status"]["token"])
    assert status["audiences"] == [ISSUER]
    identity = status["user"].pop("extra")["authentication.kubernetes.io/credential-id"]
    assert identity[0].startswith("JTI=")
    assert status["user"] == {
        "username": "system:serviceaccount:default:robot",
        "uid": account["metadata"]["uid"],
        "groups": [
            "system:serviceaccounts",
            "system:serviceaccounts:default",
            "system:authenticated",
        ],
    }
    user = await api.core.authentication.callers.request(
        None, f"Bearer {issued['status']['token']}"
    )
    assert user.name == "system:serviceaccount:default:robot"


@pytest.mark.parametrize(
    ("plural", "body"),
    [
        (PODS, pod("bound", serviceAccountName="robot")),
        ("/api/v1/namespaces/default/secrets", {"kind": "Secret", "metadata": {"name": "bound"}}),
        ("/api/v1/nodes", {"kind": "Node", "metadata": {"name": "bound"}}),
    ],
)
async def test_a_token_ends_with_what_it_is_bound_to(
    api: Api, account: Object, plural: str, body: Object
) -> None:
    made = await api.create(plural, body)
    reference = {"apiVersion": "v1", "kind": body["kind"], "name": "bound"}
    text = await token(api, boundObjectRef={**reference, "uid": made["metadata"]["uid"]})
    assert (await review(api, text))["authenticated"]
    assert (await api.delete(f"{plural}/bound", {"gracePeriodSeconds": 0})).status == 200
    await api.reached()
    status = await review(api, text)
    assert "authenticated" not in status
    assert status["error"] == ("[invalid bearer token, service account token has been invalidated]")
    await api.create(plural, body)
    assert "does not match" in (await review(api, text))["error"]


async def test_a_token_ends_with_its_account(api: Api, account: Object) -> None:
    text = await token(api)
    await api.delete(f"{ACCOUNTS}/robot")
    await api.reached()
    assert 'serviceaccount "robot" not found' in (await review(api, text))["error"]
    await api.create(ACCOUNTS, {"metadata": {"name": "robot"}})
    assert "does not match claim" in (await review(api, text))["error"]


async def test_a_token_is_good_for_its_audiences_only(api: Api, account: Object) -> None:
    text = await token(api, audiences=["vault", "other"])
    assert (await review(api, text, audiences=["x", "vault"]))["audiences"] == ["vault"]
    assert (await review(api, text))["error"] == (
        '[invalid bearer token, token audiences ["vault" "other"] is invalid for the target '
        f'audiences ["{ISSUER}"]]'
    )


async def test_a_forged_or_modified_token_is_rejected(api: Api, account: Object) -> None:
    text = await token(api)
    changed = text[:-8] + "aaaaaaaa"
    unsigned = jwt.encode(jwt.decode(text, options={"verify_signature": False}), "", "none")
    for each in (changed, unsigned, "x", "a.b.c", "é"):
        assert await review(api, each) == {"user": {}, "error": "invalid bearer token"}


async def test_a_token_has_its_time(api: Api, account: Object) -> None:
    claims = jwt.decode(await token(api), options={"verify_signature": False})
    keys = TokenKeys(TOKEN_KEY)
    for change, error in (
        ({"exp": NOW - 1}, "service account token has expired"),
        ({"nbf": NOW + 100}, "service account token is not valid yet"),
    ):
        assert error in (await review(api, keys.sign({**claims, **change})))["error"]


async def test_what_pods_get_unasked_is_accepted_for_longer(api: Api, account: Object) -> None:
    await api.create(PODS, pod("web", serviceAccountName="robot"))
    reference = {"apiVersion": "v1", "kind": "Pod", "name": "web"}
    text = await token(api, expirationSeconds=3607, boundObjectRef=reference)
    claims = jwt.decode(text, options={"verify_signature": False})
    assert claims["exp"] == NOW + 365 * 24 * 3600
    assert claims["kubernetes.io"]["warnafter"] == NOW + 3607


@pytest.mark.parametrize(
    ("spec", "status", "message"),
    [
        (
            {"expirationSeconds": 599},
            422,
            'TokenRequest.authentication.k8s.io "robot" is invalid: spec.expirationSeconds: '
            "Invalid value: 599: may not specify a duration less than 10 minutes",
        ),
        (
            {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": "x"}},
            404,
            'pods "x" not found',
        ),
        (
            {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": "other"}},
            400,
            'cannot bind token for serviceaccount "robot" to pod running with different '
            "serviceaccount name.",
        ),
        (
            {"boundObjectRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "x"}},
            400,
            "cannot bind token to object of type apps/v1, Kind=Deployment",
        ),
    ],
)
async def test_a_request_that_cannot_be_met(
    api: Api, account: Object, spec: Object, status: int, message: str
) -> None:
    await api.create(PODS, pod("other", serviceAccountName="other"))
    reply = await api.post(f"{ACCOUNTS}/robot/token", {"spec": spec})
    assert (reply.status, reply.json["message"]) == (status, message)


async def test_others_can_verify_tokens_by_the_published_keys(api: Api, account: Object) -> None:
    configuration = (await api.get("/.well-known/openid-configuration")).json
    assert configuration["issuer"] == ISSUER
    assert configuration["jwks_uri"] == "https://127.9.255.1:6443/openid/v1/jwks"
    keys = jwt.PyJWKSet.from_dict((await api.get("/openid/v1/jwks")).json)
    text = await token(api, audiences=["elsewhere"])
    key = keys[jwt.get_unverified_header(text)["kid"]]
    options: Any = {"verify_exp": False}
    claims = jwt.decode(text, key, audience="elsewhere", issuer=ISSUER, options=options)
    assert claims["sub"] == "system:serviceaccount:default:robot"


async def test_the_secret_of_a_token_is_labeled_with_the_day_of_its_use(api, account):
    secrets = "/api/v1/namespaces/default/secrets"
    label = "kubernetes.io/legacy-token-last-used"
    issuer = "kubernetes/serviceaccount"
    used = {"today": "2023-11-14", "tomorrow": "2023-11-15", "earlier": "2023-11-13"}
    watch = await api.watch(secrets)
    for name, day in used.items():
        names = {
            "namespace": "default",
            "secret.name": name,
            "service-account.name": "robot",
            "service-account.uid": account["metadata"]["uid"],
        }
        claims = {f"{issuer}/{key}": value for key, value in names.items()}
        text = TokenKeys(TOKEN_KEY).sign(claims | {"iss": issuer})
        metadata = {"name": name, "labels": {label: day, "own": "label"}}
        await api.create(secrets, {"metadata": metadata, "stringData": {"token": text}})
        assert (await review(api, text))["authenticated"]
    *_, (change, secret) = await watch.events(4)
    assert (change, secret["metadata"]["name"]) == ("MODIFIED", "earlier")
    assert secret["metadata"]["labels"] == {label: "2023-11-14", "own": "label"}
