import base64

import pytest

from podling.controlplane.apiserver.authentication.bootstrap_tokens import BootstrapTokens
from podling.controlplane.apiserver.users import AUTHENTICATED, User
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import NOW, Api
from tests.controlplane.apiserver.authentication.known_objects import KnownObjects

pytestmark = pytest.mark.whole_api

SECRETS = "/api/v1/namespaces/kube-system/secrets"
TOKEN = "abcdef.0123456789abcdef"


def secret(**data: str) -> Object:
    return {
        "metadata": {"name": "bootstrap-token-abcdef"},
        "type": "bootstrap.kubernetes.io/token",
        "stringData": {
            "token-id": "abcdef",
            "token-secret": "0123456789abcdef",
            "usage-bootstrap-authentication": "true",
            "auth-extra-groups": "system:bootstrappers:workers",
            **data,
        },
    }


async def test_a_secret_in_kube_system_makes_a_bootstrapper(api: Api) -> None:
    await api.create(SECRETS, secret(expiration="2030-01-01T00:00:00Z"))
    await api.reached()
    assert await api.core.authentication.callers.request(None, f"Bearer {TOKEN}") == User(
        "system:bootstrap:abcdef",
        ("system:bootstrappers", "system:bootstrappers:workers", AUTHENTICATED),
    )


def knowing(fields: Object, **data: str) -> BootstrapTokens:
    stored = secret(**data)
    texts = stored.pop("stringData").items()
    stored["data"] = {key: base64.b64encode(text.encode()).decode() for key, text in texts}
    objects = KnownObjects({("secrets", "kube-system", "bootstrap-token-abcdef"): stored | fields})
    return BootstrapTokens(objects, ["api"], lambda: NOW)


async def test_a_token_is_good_only_as_a_whole_and_for_the_api() -> None:
    tokens = knowing({}, **{"auth-extra-groups": ""})
    assert (await tokens.authenticate(TOKEN, ["vault", "api"])).audiences == ("api",)
    assert await tokens.authenticate(TOKEN, [])
    assert await tokens.authenticate(TOKEN, ["vault"]) is None
    for other in (TOKEN + "0", "ghijkl.0123456789abcdef", "abcdef.0123456789abcde0"):
        assert await tokens.authenticate(other, ["api"]) is None


@pytest.mark.parametrize(
    ("fields", "data"),
    [
        ({"type": "Opaque"}, {}),
        ({"data": None}, {}),
        ({"metadata": {"deletionTimestamp": "2030-01-01T00:00:00Z"}}, {}),
        ({}, {"token-secret": "0123456789abcdeX"}),
        ({}, {"token-id": "ghijkl"}),
        ({}, {"usage-bootstrap-authentication": "false"}),
        ({}, {"expiration": "soon"}),
        ({}, {"expiration": "2023-11-14T22:13:20Z"}),
        ({}, {"auth-extra-groups": "system:bootstrappers:workers,system:masters"}),
    ],
)
async def test_a_secret_must_be_fit_in_every_respect(fields: Object, data: dict[str, str]) -> None:
    assert await knowing(fields, **data).authenticate(TOKEN, ["api"]) is None


async def test_a_token_may_have_several_extra_groups() -> None:
    groups = ("system:bootstrappers:a", "system:bootstrappers:b")
    found = await knowing({}, **{"auth-extra-groups": ",".join(groups)}).authenticate(TOKEN, [])
    assert found.user.groups[1:-1] == groups
