"""Pulls and looks up images through CRI."""

from podling.node.cripb import api_pb2 as cri
from tests.node.runtime.served import Node


async def pull(node: Node, name: str, auth: cri.AuthConfig | None = None) -> str:
    request = cri.PullImageRequest(image=cri.ImageSpec(image=name), auth=auth)
    return (await node.images.PullImage(request)).image_ref


async def found(node: Node, name: str) -> cri.Image | None:
    request = cri.ImageStatusRequest(image=cri.ImageSpec(image=name))
    answer = await node.images.ImageStatus(request)
    return answer.image if answer.HasField("image") else None
