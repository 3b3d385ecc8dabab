"""A lease that begins while a container starts does not get that container killed."""

import asyncio
import os

import pytest

from podling.kube.objects import own_volumes
from podling.node import lease_files
from podling.node.kubelet.volumes import lease_gate
from podling.node.lease_files import Held, Stage

FOLDER = f"{own_volumes.LOCAL}/node/pvc-1"


def lease(tmp_path, stage):
    """Write a lease that has no fence, and return its file and the arguments of the gate."""
    (links := tmp_path / "links").mkdir()
    (links / "data").symlink_to(tmp_path / FOLDER)
    (path := lease_files.path_of(tmp_path, FOLDER)).parent.mkdir(parents=True)
    path.write_bytes(Held("term", "other", 7, 0, stage).encoded())
    return path, (links, tmp_path)


async def test_a_started_container_waits_for_a_new_lease_but_none_starts_meanwhile(tmp_path):
    path, arguments = lease(tmp_path, Stage.HELD)
    assert lease_gate.why_closed(*arguments)
    asyncio.get_running_loop().call_soon(path.write_bytes, Held(stage=Stage.ALONE).encoded())
    assert not await lease_gate.why_closed_after_start(*arguments)


@pytest.mark.parametrize(("stage", "age"), [(Stage.HELD, 6), (Stage.SURRENDERED, 0)])
async def test_any_other_lease_without_a_fence_has_it_killed_at_once(tmp_path, stage, age):
    path, arguments = lease(tmp_path, stage)
    os.utime(path, (0, path.stat().st_mtime - age))
    asyncio.get_running_loop().call_soon(path.unlink)
    assert "has expired" in await lease_gate.why_closed_after_start(*arguments)
