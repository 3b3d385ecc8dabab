"""Runs containers of the image `shop`, and commands in them."""

from podling.node.cripb import api_pb2 as cri

OWN_PIDS = {"security_context": {"namespace_options": {"pid": cri.CONTAINER}}}


async def run(node, *command, image="shop", **values):
    sandbox = await node.sandbox(linux=OWN_PIDS)
    container = await node.create(sandbox, *command, image={"image": image}, **values)
    await node.start_container(container)
    return container


async def execute(node, container, *command):
    request = cri.ExecSyncRequest(container_id=container, cmd=map(str, command), timeout=60)
    return await node.cri.ExecSync(request)


def volume(path, **values):
    return {"host_path": str(path), "container_path": str(path), **values}
