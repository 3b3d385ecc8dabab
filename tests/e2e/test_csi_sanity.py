"""Upstream's csi-sanity judges the driver by which the other tests judge Podling."""

import asyncio
import re
from subprocess import PIPE, STDOUT

import pytest

from tests.csi.driver import Driver, Options
from tests.e2e.go_programs import go_program

pytestmark = pytest.mark.foreign("csi")


@pytest.mark.parametrize("access", ["mount", "block"])
async def test_the_tests_driver_follows_the_specification(tmp_path, access):
    (tmp_path / "mutable.yaml").write_text("speed: high")
    driver = Driver(
        "disk.test",
        tmp_path,
        tmp_path / "storage",
        capabilities=(*Options.capabilities, "VOLUME_CONDITION", "SINGLE_NODE_MULTI_WRITER"),
        topology={"disk.test/zone": "a"},
        max_volumes=3,
        attach=True,
        provisioned=True,
    )
    async with driver:
        sanity = await asyncio.create_subprocess_exec(
            go_program("csi-sanity"),
            "--ginkgo.no-color",
            "--csi.endpoint=unix:///proc/self/cwd/csi.sock",
            f"--csi.mountdir={tmp_path}/mount",
            f"--csi.stagingdir={tmp_path}/staging",
            f"--csi.testvolumeaccesstype={access}",
            f"--csi.testvolumemutableparameters={tmp_path}/mutable.yaml",
            "--csi.testnodevolumeattachlimit",
            cwd=driver.endpoint.parent,
            stdout=PIPE,
            stderr=STDOUT,
        )
        said = (await sanity.communicate())[0].decode()

    assert sanity.returncode == 0, said
    assert int(re.findall(r"(\d+) Passed", said)[0]) >= 62, said[-300:]
    assert driver.storage.volumes == {}
