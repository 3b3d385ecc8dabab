"""The checks of `podling doctor` that need no trial of the machine's privileges."""

import asyncio
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from podling.cluster.layout import Layout
from podling.cluster.network.pod_paths import PodPaths
from podling.node.network.firewall_advice import FORWARD, INPUT, Blockage
from podling.operate import doctor
from podling.operate.doctor import Finding
from tests.podling.cluster.served import CLUSTER


@pytest.mark.parametrize("response", [b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n", b""])
async def test_any_response_of_the_registry_counts_but_silence_does_not(response, monkeypatch):
    async def answer(reader, writer):
        await reader.read(4096)
        writer.write(response)
        writer.close()

    monkeypatch.setenv("no_proxy", "*")
    async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
        host = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        registries = replace(CLUSTER, insecure_registry=host).registries
        finding = await doctor._registry(f"{host}/shop", registries)
    assert (finding.check, finding.ok) == ("registry", bool(response))
    assert finding.summary.startswith(f"{host} responds" if response else f"cannot reach {host} (")
    assert bool(finding.remedy) != finding.ok


@pytest.mark.parametrize(
    ("paths", "changed"),
    [
        (PodPaths(), {}),
        (PodPaths(Blockage((FORWARD,), "dropped", "allow it")), {"network": False}),
        (PodPaths(Blockage((INPUT,), "dropped", "allow it")), {"network": False, "DNS": False}),
        (PodPaths(not_checked="not root"), {"network": False, "DNS": False}),
        (PodPaths(is_down=True), {"network": True}),
    ],
)
def test_a_firewall_fails_the_checks_of_what_it_blocks(paths, changed):
    good = Finding("network", True, "all is well")
    findings = list(doctor._of_paths(paths, {"network": good}))
    assert {each.check: each.ok for each in findings} == changed and good not in findings


def test_the_disk_is_that_of_the_nearest_directory_that_exists(tmp_path):
    finding = doctor._disk(Layout(tmp_path / "not/yet"))
    gibibytes = float(finding.summary.split()[0])
    assert gibibytes == pytest.approx(shutil.disk_usage(tmp_path).free / 2**30, rel=0.2, abs=1)
    assert bool(finding.remedy) != finding.ok
    assert not doctor._disk(Layout(Path("/proc/cluster"))).ok
