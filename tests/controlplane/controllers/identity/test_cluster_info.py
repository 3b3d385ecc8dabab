"""What anybody may know of the cluster, signed for who has a bootstrap token."""

import base64
import json

import jwt
import pytest

from podling.controlplane.controllers.identity import cluster_info
from podling.kube import kinds
from podling.kube.objects.meta import Object
from tests.controlplane.controllers.world import World

ID, SECRET = "abcdef", "0123456789abcdef"


def token(**data: str) -> Object:
    return {
        "metadata": {"name": f"bootstrap-token-{ID}"},
        "type": "bootstrap.kubernetes.io/token",
        "stringData": {
            "token-id": ID,
            "token-secret": SECRET,
            "usage-bootstrap-signing": "true",
            **data,
        },
    }


@pytest.mark.filterwarnings("ignore::jwt.warnings.InsecureKeyLengthWarning")
def test_a_signature_is_one_that_others_can_verify() -> None:
    header, _, signature = cluster_info.signature("content", ID, SECRET).partition("..")
    whole = f"{header}.{base64.urlsafe_b64encode(b'content').rstrip(b'=').decode()}.{signature}"
    assert jwt.get_unverified_header(whole) == {"alg": "HS256", "kid": ID}
    assert jwt.PyJWS().decode(whole, SECRET, ["HS256"]) == b"content"


async def test_the_cluster_is_told_and_signed(cluster: World) -> None:
    await cluster.make(kinds.SECRET, token(), namespace="kube-system")
    found: Object = {}

    async def is_signed() -> bool:
        nonlocal found
        if await cluster.gone(kinds.CONFIG_MAP, "cluster-info", "kube-public"):
            return False
        found = await cluster.get(kinds.CONFIG_MAP, "cluster-info", "kube-public")
        return f"jws-kubeconfig-{ID}" in found["data"]

    await cluster.until("the signature", is_signed)
    data = found["data"]
    (named,) = json.loads(data["kubeconfig"])["clusters"]
    assert named["cluster"]["server"] == "https://127.9.0.1:6443"
    assert data[f"jws-kubeconfig-{ID}"] == cluster_info.signature(data["kubeconfig"], ID, SECRET)


@pytest.mark.slow
async def test_a_token_whose_time_is_over_goes(cluster: World) -> None:
    old = token(expiration="2020-01-01T00:00:00Z")
    await cluster.make(kinds.SECRET, old, namespace="kube-system")

    async def is_gone() -> bool:
        return await cluster.gone(kinds.SECRET, f"bootstrap-token-{ID}", "kube-system")

    await cluster.until("the token to go", is_gone)
