"""The rules for a service account's token, without an API server."""

import base64

import jwt
import pytest

from podling.controlplane.apiserver.authentication.service_accounts import (
    ServiceAccountConfig,
    ServiceAccountTokens,
)
from podling.controlplane.apiserver.users import InvalidToken
from podling.kube.objects import timestamps
from tests.controlplane.apiserver.api import NOW, TOKEN_KEY
from tests.controlplane.apiserver.authentication.known_objects import KnownObjects

ROBOT = "system:serviceaccount:default:robot"
PLACES = {
    "ServiceAccount": ("serviceaccounts", "default", "robot"),
    "Pod": ("pods", "default", "web"),
    "Secret": ("secrets", "default", "key"),
    "Node": ("nodes", "", "node-1"),
}


class Issuer:
    """Has one object of each kind, whose UID is that kind."""

    def __init__(self, **config):
        self.objects = KnownObjects()
        self.late = {}
        """The objects that another server has just stored."""
        for kind, (plural, namespace, name) in PLACES.items():
            metadata = {"namespace": namespace, "name": name, "uid": kind}
            self.objects[plural, namespace, name] = {"kind": kind, "metadata": metadata}
        settings = ServiceAccountConfig(
            TOKEN_KEY, issuers=("new", "old"), audiences=("api",), **config
        )
        self.tokens = ServiceAccountTokens(
            settings, self.objects, self._catch_up, lambda: NOW, lambda: "1"
        )

    async def _catch_up(self):
        self.objects.update(self.late)

    def __getitem__(self, kind):
        return self.objects[PLACES[kind]]

    def claims(self, bound=None, seconds=600, audience="api"):
        node = self["Node"] if bound == "Pod" else None
        spec = {"expirationSeconds": seconds, "audiences": [audience]}
        token, _ = self.tokens.issue(self["ServiceAccount"], bound and self[bound], node, spec)
        return jwt.decode(token, options={"verify_signature": False})

    async def user(self, claims):
        found = await self.tokens.authenticate(self.tokens.keys.sign(claims), ["api"])
        return found and found.user

    def legacy_token(self):
        names = {
            "namespace": "default",
            "secret.name": "key",
            "service-account.name": "robot",
            "service-account.uid": "ServiceAccount",
        }
        claims = {f"kubernetes/serviceaccount/{name}": value for name, value in names.items()}
        token = self.tokens.keys.sign(claims | {"iss": "kubernetes/serviceaccount"})
        self["Secret"]["data"] = {"token": base64.b64encode(token.encode()).decode()}
        return token


@pytest.fixture
def issuer():
    return Issuer()


def test_a_new_token_has_the_claims_that_other_programs_read(issuer):
    assert issuer.claims("Pod") == {
        "iss": "new",
        "sub": ROBOT,
        "aud": ["api"],
        "jti": "1",
        "iat": NOW,
        "nbf": NOW,
        "exp": NOW + 600,
        "kubernetes.io": {
            "namespace": "default",
            "serviceaccount": {"name": "robot", "uid": "ServiceAccount"},
            "pod": {"name": "web", "uid": "Pod"},
            "node": {"name": "node-1", "uid": "Node"},
        },
    }


@pytest.mark.parametrize("change", [{"iss": "old"}, {"aud": "api"}, {"nbf": NOW + 60}])
async def test_an_earlier_issuer_a_single_audience_and_a_fast_clock_are_accepted(issuer, change):
    assert (await issuer.user(issuer.claims() | change)).name == ROBOT


async def test_a_token_of_another_issuer_is_not_accepted_even_with_our_key(issuer):
    assert await issuer.user(issuer.claims() | {"iss": "other"}) is None


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({"exp": NOW}, "has expired"),
        ({"exp": None}, "has expired"),
        ({"nbf": NOW + 61}, "not valid yet"),
        ({"nbf": "soon"}, "not valid yet"),
        ({"aud": None}, "token audiences"),
        ({"aud": "not-the-api"}, "token audiences"),
        ({"sub": "system:serviceaccount:kube-system:robot"}, "do not match its subject"),
        ({"kubernetes.io": None}, "claims are missing"),
        ({"kubernetes.io": {}}, "claims are missing"),
    ],
)
async def test_a_signature_does_not_make_up_for_wrong_claims(issuer, change, reason):
    with pytest.raises(InvalidToken, match=reason):
        await issuer.user(issuer.claims() | change)


@pytest.mark.parametrize("kind", PLACES)
async def test_a_token_outlives_the_deletion_of_its_objects_by_a_minute(issuer, kind):
    claims = issuer.claims(None if kind == "ServiceAccount" else kind)
    issuer[kind]["metadata"]["deletionTimestamp"] = timestamps.format_time(NOW - 60)
    assert await issuer.user(claims)
    issuer[kind]["metadata"]["deletionTimestamp"] = timestamps.format_time(NOW - 61)
    with pytest.raises(InvalidToken, match="has been invalidated"):
        await issuer.user(claims)


async def test_a_pods_token_names_its_node_but_does_not_end_with_it(issuer):
    claims = issuer.claims("Pod")
    del issuer.objects[PLACES["Node"]]
    extra = (await issuer.user(claims)).extra
    assert {key.removeprefix("authentication.kubernetes.io/"): it for key, it in extra.items()} == {
        "credential-id": ("JTI=1",),
        "node-name": ("node-1",),
        "node-uid": ("Node",),
        "pod-name": ("web",),
        "pod-uid": ("Pod",),
    }


async def test_a_pod_that_another_server_has_just_stored_is_found(issuer):
    claims = issuer.claims("Pod")
    issuer.late = {PLACES["Pod"]: issuer.objects.pop(PLACES["Pod"])}
    assert await issuer.user(claims)


@pytest.mark.parametrize(
    ("config", "bound", "seconds", "audience"),
    [
        ({"extend_expiration": False}, "Pod", 3607, "api"),
        ({}, "Pod", 3600, "api"),
        ({}, "Secret", 3607, "api"),
        ({}, None, 3607, "api"),
        ({}, "Pod", 3607, "vault"),
    ],
)
def test_no_token_but_a_mounted_one_lasts_longer_than_asked(config, bound, seconds, audience):
    assert Issuer(**config).claims(bound, seconds, audience)["exp"] == NOW + seconds


async def test_a_legacy_token_is_good_for_the_api_only(issuer):
    token = issuer.legacy_token()
    found = await issuer.tokens.authenticate(token, ["vault", "api"])
    assert (found.user.name, found.audiences) == (ROBOT, ("api",))
    assert await issuer.tokens.authenticate(token, [])
    assert await issuer.tokens.authenticate(token, ["vault"]) is None


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (lambda it: it.objects.pop(PLACES["Secret"]), "has been invalidated"),
        (lambda it: it["Secret"]["metadata"].update(deletionTimestamp="x"), "has been invalidated"),
        (lambda it: it["Secret"].pop("data"), "does not match server's copy"),
        (lambda it: it["Secret"]["data"].update(token="b3RoZXI="), "does not match server's copy"),
        (lambda it: it["ServiceAccount"]["metadata"].update(uid="2"), "does not match claim"),
    ],
)
async def test_a_legacy_token_ends_with_its_secret_or_its_account(issuer, change, reason):
    token = issuer.legacy_token()
    change(issuer)
    with pytest.raises(InvalidToken, match=reason):
        await issuer.tokens.authenticate(token, ["api"])
