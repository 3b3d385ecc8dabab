"""Images with files of their own, as pods of a cluster."""

import asyncio
import ssl
from functools import partial
from pathlib import Path

import pytest

from tests import abilities
from tests.e2e.shell import Shell
from tests.node.images import made_images
from tests.node.images.registry import serving
from tests.node.images.signing import Key
from tests.node.kubelet import certificates
from tests.waiting import eventually

pytestmark = [
    pytest.mark.e2e,
    abilities.needs(abilities.CONTAINERS),
]


@pytest.mark.ci
async def test_a_deployment_runs_an_image_from_a_registry(podling: Shell) -> None:
    files = made_images.layer({"etc/motd": b"from the image\n"})
    shop = made_images.image(
        [made_images.programs("sh", "cat", "sleep"), files],
        Entrypoint=["sh", "-c", "trap exit TERM; cat /etc/motd; echo $COLOUR; sleep 1000 & wait"],
        Env=["PATH=/bin", "COLOUR=blue"],
    )
    async with serving() as registry:
        name = registry.push("shop:1", shop)
        await podling.beside("up", "--replicas", "1", "--nodes", "1")
        await podling.beside("kubectl", "create", "deployment", "shop", f"--image={name}")
        await podling.beside("kubectl", "rollout", "status", "deployment/shop", "--timeout=90s")
    logs = partial(podling, "kubectl", "logs", "deployment/shop")
    eventually(lambda: logs() == "from the image\nblue\n", 60, logs)
    assert "from the image" in podling("kubectl", "exec", "deploy/shop", "--", "cat", "/etc/motd")
    events = partial(podling, "kubectl", "get", "events")
    eventually(lambda: "Successfully pulled image" in events(), 60, events)


@pytest.mark.release
async def test_a_cluster_keeps_its_mirror_and_trusts_a_private_authority(
    podling: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    made, tls = certificates.make(tmp_path), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(made.server.certificate, made.server.key)
    monkeypatch.setenv("SSL_CERT_FILE", str(made.authority))
    shop = made_images.image([made_images.programs("sh")], Cmd=["sh", "-c", "echo $((6 * 7))"])
    assert "is not HOST[:PORT]" in podling("up", "--insecure-registry=a/b", fails=True)
    async with serving(tls) as mirror:
        for name in ("library/shop:1", "library/cart:1"):
            mirror.push(name, shop)
        await podling.beside("up", "--replicas=1", "--nodes=1")
        await podling.beside("up", f"--registry-mirror=https://{mirror.address}")
        await podling.beside("up")
        await podling.beside("kubectl", "run", "sum", "--image=shop:1", "--restart=Never")
        done = "--for=jsonpath={.status.phase}=Succeeded"
        await podling.beside("kubectl", "wait", "pod/sum", done, "--timeout=60s")
        assert shop.digest in await podling.beside("image", "pull", "cart:1")
    assert podling("kubectl", "logs", "sum") == "42\n"


@pytest.mark.release
def test_a_saved_image_is_loaded_into_another_cluster(podling: Shell, tmp_path: Path) -> None:
    archive = tmp_path / "shop.tar"
    layout = tmp_path / "layout"
    shop = made_images.image([made_images.programs("sh")], Cmd=["sh", "-c", "echo $((6 * 7))"])
    made_images.write_layout(layout, {"shop:1": shop})
    assert "shop:1" in podling("image", "load", str(layout))
    podling("image", "save", "shop:1", "-o", str(archive))
    podling("image", "remove", "shop:1")
    assert podling("image", "list") == ""
    podling("image", "load", str(archive))
    podling("up", "--replicas", "1", "--nodes", "1")
    podling("kubectl", "run", "sum", "--image=shop:1", "--restart=Never")
    podling(
        "kubectl", "wait", "pod/sum", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=60s"
    )
    assert podling("kubectl", "logs", "sum") == "42\n"


@pytest.mark.release
def test_a_scanner_of_the_machine_gets_the_image(
    podling: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    layer = made_images.layer({"etc/os-release": b"ID=shop "})
    made_images.write_layout(tmp_path, {"shop:1": made_images.image([layer])})
    podling("image", "load", str(tmp_path))
    (tmp_path / "trivy").write_text('#!/bin/sh\ncat "$2/etc/os-release"; echo $3; exit 1')
    (tmp_path / "trivy").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    assert "ID=shop --quiet" in podling("image", "scan", "shop:1", "--quiet", fails=True)


@pytest.mark.ci_root
async def test_a_cluster_runs_only_what_its_image_policy_accepts(
    podling: Shell, tmp_path: Path
) -> None:
    shop = made_images.image([made_images.programs("sh")], Cmd=["sh", "-c", "echo $((6 * 7))"])
    key, policy = Key(), tmp_path / "policy.yaml"
    (tmp_path / "cosign.pub").write_text(key.pem)
    kubectl = partial(podling.beside, "kubectl")
    async with serving() as registry:
        name = registry.push("shop:1", shop)
        policy.write_text(f"rules: [{{images: '{registry.address}', keys: [cosign.pub]}}]")
        await podling.beside("image", "pull", name)
        await podling.beside("up", "--replicas=1", "--nodes=1", f"--image-policy={policy}")
        await kubectl("run", "sum", f"--image={name}", "--restart=Never")
        await kubectl("run", "shell", "--image=busybox")
        events = partial(podling, "kubectl", "get", "events")
        causes = "it has no cosign signature", "does not allow docker.io/library/busybox"
        await asyncio.to_thread(eventually, lambda: all(map(events().count, causes)), 60, events)
        key.sign(registry, "shop", shop.digest)
        await podling.beside("image", "pull", name)
    await kubectl("wait", "pod/sum", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=90s")
    assert podling("kubectl", "logs", "sum") == "42\n"
    assert "no rule with `local: true`" in podling("image", "map", "web", "true")
    assert "image policy does not allow" in podling("image", "pull", "127.0.0.1:1/a", fails=True)
