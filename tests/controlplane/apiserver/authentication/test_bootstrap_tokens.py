import pytest

from podling.controlplane.apiserver.users import AUTHENTICATED, InvalidToken, User
from podling.kube.objects.meta import Object
from tests.controlplane.apiserver.api import Api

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


@pytest.mark.parametrize(
    "data",
    [
        {"token-secret": "0123456789abcdeX"},
        {"token-id": "ghijkl"},
        {"usage-bootstrap-authentication": "false"},
        {"expiration": "2020-01-01T00:00:00Z"},
        {"expiration": "soon"},
        {"auth-extra-groups": "system:masters"},
    ],
)
async def test_invalid_tokens_do_not_authenticate(api: Api, data: dict[str, str]) -> None:
    await api.create(SECRETS, secret(**data))
    await api.reached()
    with pytest.raises(InvalidToken):
        await api.core.authentication.callers.token(TOKEN, ())
