"""A pod's fsGroup reaches the files of a driver's volume, as far as the driver's policy allows."""

import os

import pytest


@pytest.mark.ci
@pytest.mark.parametrize("policy", ["File", "None"])
async def test_the_files_of_a_published_volume_get_the_fs_group(node, policy):
    driver, group = await node.install({"fsGroupPolicy": policy}), os.getgid() or 4321
    await node.claim()
    await node.run("writer")
    file = driver.storage.path("data") / "file"
    file.touch(0o600)
    await node.run("reader", securityContext={"fsGroup": group})
    expected = (group, 0o660) if policy == "File" else (os.getgid(), 0o600)
    assert (file.stat().st_gid, file.stat().st_mode & 0o777) == expected
