"""Secrets that hold the token of an account."""

import base64

import jwt

from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.simulate.api_server import TOKEN_KEY
from tests.controlplane.bench import on_bench
from tests.controlplane.controllers.world import World


def secret(account: str) -> Object:
    annotations = {"kubernetes.io/service-account.name": account}
    return {
        "metadata": {"name": "robot-token", "annotations": annotations},
        "type": "kubernetes.io/service-account-token",
    }


async def test_a_secret_gets_the_token_of_its_account_and_goes_with_it(cluster: World) -> None:
    account = await cluster.make(kinds.SERVICE_ACCOUNT, {"metadata": {"name": "robot"}})
    await cluster.make(kinds.SECRET, secret("robot"))

    async def filled() -> bool:
        return "token" in ((await cluster.get(kinds.SECRET, "robot-token")).get("data") or {})

    await cluster.until("the token", filled)
    made = await cluster.get(kinds.SECRET, "robot-token")
    data = {key: base64.b64decode(value).decode() for key, value in made["data"].items()}
    assert (data["namespace"], data["ca.crt"]) == ("default", "-----BEGIN CERTIFICATE-----\n")
    uid = account["metadata"]["uid"]
    assert made["metadata"]["annotations"]["kubernetes.io/service-account.uid"] == uid
    review = await cluster.client.create(kinds.TOKEN_REVIEW, {"spec": {"token": data["token"]}})
    user = review["status"]["user"]
    assert (user["username"], user["uid"]) == ("system:serviceaccount:default:robot", uid)
    claims = jwt.decode(data["token"], options={"verify_signature": False})
    assert claims["kubernetes/serviceaccount/secret.name"] == "robot-token"
    await cluster.client.delete(kinds.SERVICE_ACCOUNT, "robot", "default")
    await cluster.until("the secret to go", lambda: cluster.gone(kinds.SECRET, "robot-token"))


async def test_an_account_stops_listing_its_deleted_secret(cluster: World) -> None:
    body = {"metadata": {"name": "robot"}, "secrets": [{"name": "robot-token"}]}
    await cluster.make(kinds.SERVICE_ACCOUNT, body)
    await cluster.make(kinds.SECRET, secret("robot"))

    async def filled() -> bool:
        return "data" in await cluster.get(kinds.SECRET, "robot-token")

    async def unlisted() -> bool:
        return not (await cluster.get(kinds.SERVICE_ACCOUNT, "robot")).get("secrets")

    await cluster.until("the token", filled)
    await cluster.client.delete(kinds.SECRET, "robot-token", "default")
    await cluster.until("the reference to go", unlisted)


@on_bench("serviceaccount-token", service_account_key=TOKEN_KEY, root_ca="ca")
def test_a_secret_is_repaired_and_belongs_to_one_very_account(bench) -> None:
    account = {
        "kind": "ServiceAccount",
        "metadata": {"name": "robot"},
        "secrets": [{"name": "robot-token"}],
    }
    bench.create(secret("robot") | {"kind": "Secret"})
    assert not bench.all("Secret")
    with bench.lagging("ServiceAccount"):
        bench.create(account, secret("robot") | {"kind": "Secret"})
    bench.patch("Secret", data={"ca.crt": "eA==", "namespace": "eA==", "token": "eA=="})
    assert bench.get("Secret")["data"] == {"ca.crt": "Y2E=", "namespace": "eA==", "token": "eA=="}
    bench.patch("Secret", data={"token": None})
    token = base64.b64decode(bench.get("Secret")["data"]["token"])
    assert (
        jwt.decode(token, options={"verify_signature": False})["sub"]
        == "system:serviceaccount:default:robot"
    )
    bench.patch(
        "Secret", metadata={"annotations": {"kubernetes.io/service-account.uid": "earlier"}}
    )
    assert bench.writes == ["DELETE secrets/robot-token"]
