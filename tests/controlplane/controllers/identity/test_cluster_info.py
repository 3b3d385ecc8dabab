"""What anybody may know of the cluster, signed for who has a bootstrap token."""

import base64
import json

import jwt
import pytest

from podling.controlplane.controllers.identity import cluster_info
from podling.kube import kinds
from podling.kube.objects.meta import Object
from podling.kube.objects.timestamps import format_time
from tests.controlplane.bench import on_bench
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


@on_bench("bootstrapsigner", api_server="https://api.invalid", root_ca="ca")
def test_only_live_signing_tokens_of_the_system_namespace_sign(bench) -> None:
    def secret(name: str, namespace: str = "kube-system", **data: str) -> Object:
        metadata = {"name": f"bootstrap-token-{name}", "namespace": namespace}
        return token(**{"token-id": name}, **data) | {"kind": "Secret", "metadata": metadata}

    bench.create(
        secret("abroad", "default"),
        secret("silent", **{"usage-bootstrap-signing": "false"}),
        secret("nokey0", **{"token-secret": ""}),
        secret("broken", expiration="soon"),
        secret("first0", expiration=format_time(bench.clock() + 10)),
        secret("second", expiration=format_time(bench.clock() + 99)),
    )
    data = bench.get("ConfigMap/cluster-info")["data"]
    cluster = {"server": "https://api.invalid", "certificate-authority-data": "Y2E="}
    assert json.loads(data.pop("kubeconfig")) == {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "", "cluster": cluster}],
    }
    assert data.keys() == {"jws-kubeconfig-first0", "jws-kubeconfig-second"}
    bench.rests_for(9)
    assert [name[-6:] for name in bench.names("Secret")] == ["abroad", "silent", "nokey0", "second"]
    assert "jws-kubeconfig-first0" not in bench.get("ConfigMap/cluster-info")["data"]
