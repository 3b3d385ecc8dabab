"""Programs of others, on a newly defined kind: kubectl, and a kopf operator."""

import asyncio
import json
import os
import shutil
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.controlplane.apiserver.custom_resources.definitions import crontab, definition, version
from tests.controlplane.apiserver.server import Certificates, Kubectl, running_server

PROGRAM = Path(sys.executable).with_name("kubectl")

pytestmark = pytest.mark.skipif(
    not PROGRAM.exists() and shutil.which("kubectl") is None,
    reason="kubectl is not installed",
)

COLUMNS = [{"name": "Wanted", "type": "integer", "jsonPath": ".spec.replicas"}]
OPERATOR = """
import kopf

@kopf.on.create("stable.example.com", "v1", "crontabs")
@kopf.on.update("stable.example.com", "v1", "crontabs")
def follow(spec, patch, **_):
    patch.status["replicas"] = spec["replicas"]

@kopf.on.delete("stable.example.com", "v1", "crontabs")
def let_go(**_):
    pass
"""


@pytest.fixture
async def kubectl(tmp_path: Path) -> AsyncIterator[Kubectl]:
    async with running_server(Certificates(tmp_path)) as server:
        home = tmp_path / "home"
        home.mkdir()
        client = Kubectl(PROGRAM, server.kubeconfig(tmp_path / "kubeconfig"), home)
        crd = definition(version(additionalPrinterColumns=COLUMNS))
        await client("create", "-f", "-", stdin=json.dumps(crd))
        await client("wait", "--for=condition=Established", "crd/crontabs.stable.example.com")
        yield client


@pytest.mark.ci
async def test_kubectl_explains_applies_scales_and_shows_it(kubectl: Kubectl) -> None:
    assert "schedule\t<string>" in await kubectl("explain", "crontab.spec")
    manifest = json.dumps(crontab("a", replicas=1))
    assert "created" in await kubectl("apply", "-f", "-", stdin=manifest)
    assert "unchanged" in await kubectl("apply", "-f", "-", stdin=manifest)
    assert "applied" in await kubectl("apply", "--server-side", "-f", "-", stdin=manifest)
    await kubectl("scale", "crontab", "a", "--replicas=3")
    shown = [line.split() for line in (await kubectl("get", "cr")).splitlines()]
    assert shown == [["NAME", "WANTED"], ["a", "3"]]
    await kubectl("delete", "crd", "crontabs.stable.example.com")
    code, _, said = await kubectl.run("get", "crontabs")
    assert (code, "the server" in said) == (1, True)


@pytest.fixture
def editor(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBE_EDITOR", "sed -i /replicas:/s/1/2/")


@pytest.mark.release
@pytest.mark.usefixtures("editor")
async def test_kubectl_edits_it(kubectl: Kubectl) -> None:
    await kubectl("create", "-f", "-", stdin=json.dumps(crontab("a", replicas=1)))
    assert "edited" in await kubectl("edit", "crontab", "a")
    assert await kubectl("get", "crontab", "a", "-o", "jsonpath={.spec.replicas}") == "2"


@pytest.mark.release
async def test_an_operator_holds_its_objects_and_reports_in_their_status(
    kubectl: Kubectl, tmp_path: Path
) -> None:
    (tmp_path / "operator.py").write_text(OPERATOR)
    await kubectl("create", "-f", "-", stdin=json.dumps(crontab("a", replicas=1)))
    operator = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "kopf", "run", "--standalone", "-n", "default",
        str(tmp_path / "operator.py"),
        env={**os.environ, "KUBECONFIG": str(tmp_path / "kubeconfig")},
        stderr=asyncio.subprocess.DEVNULL,
    )  # fmt: skip
    try:
        for replicas in (1, 2):
            await kubectl("scale", "crontab", "a", f"--replicas={replicas}")
            reported = f"--for=jsonpath={{.status.replicas}}={replicas}"
            await kubectl("wait", "crontab/a", reported, "--timeout=50s")
        finalizers = "jsonpath={.metadata.finalizers}"
        assert "kopf" in await kubectl("get", "crontab", "a", "-o", finalizers)
        await kubectl("delete", "crontab", "a", "--timeout=50s")
    finally:
        operator.terminate()
        await operator.wait()
