"""A packed project in a node's store, and containers of it."""

import os
import shutil

from podling.node.cripb import api_pb2 as cri
from tests.podling.deploy.packing.made_projects import pack, shop


def packed_shop(folder, tmp_path):
    name = pack(folder, shop(tmp_path / "shop", tmp_path / "env")).name
    shutil.rmtree(tmp_path / "shop")
    shutil.rmtree(tmp_path / "env")
    for path in (folder / "images", *folder.glob("images/**/*")):  # The shim may be another user.
        os.lchown(path, folder.stat().st_uid, -1)
    return cri.ImageSpec(image=name)


async def start(node, image, name, level="", **values):
    container = await node.create(await node.sandbox(name, level), image=image, **values)
    await node.start_container(container)

    async def inside(*command):
        request = cri.ExecSyncRequest(container_id=container, cmd=command)
        result = await node.cri.ExecSync(request)
        return (result.stdout + result.stderr).decode().strip()

    return inside
