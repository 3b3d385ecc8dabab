"""Finds out whether this machine has what some pods need, before their volumes move to it.

It gets each image as the kubelet would, so an image that can be pulled is here when the pods come.
"""

import asyncio
import contextlib
import os
from typing import Final

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.aiokit.timing.clock import system_wall_clock
from podling.cluster import images
from podling.cluster.layout import Layout
from podling.controlplane.controllers.storage.copies.needs import Fitness, NeededImage, Needs
from podling.node import real_images
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.containers import pull_secrets
from podling.node.kubelet.containers.references import SECRET, Reference, Sources
from podling.node.kubelet.cri.runtime_client import RuntimeCallError, RuntimeClient
from podling.node.kubelet.pods.image_puller import ImagePuller, ImagePullError
from podling.node.runtime.cri.images import ImageTable

PULL_SECONDS: Final = 600.0
PATH_SECONDS: Final = 10.0


async def examine(layout: Layout, node: str, needs: Needs) -> Fitness:
    """Report which of the pods' images and host paths this machine lacks.

    Raises OSError if the node is not running, and LauncherError.
    """
    # A real image takes precedence over a mapping of its name.
    names = [each.name for each in needs.images if not real_images.is_real(each.name, each.last_id)]
    mapped = tuple(filter(ImageTable(images.ImageTable(layout)).mapped_name, names))
    lacks = {path: why for path in needs.host_paths if (why := await _lack_of_path(path))}
    with layout.reach(f"{node}-cri") as socket:
        async with contextlib.aclosing(_Runtime(socket, needs)) as runtime:
            lacks |= {e.name: why for e in needs.images if (why := await runtime.lack_of(e))}
    return Fitness(lacks, tuple(each for each in names if each not in mapped), mapped)


async def _lack_of_path(path: str) -> str:
    look = in_own_thread(os.path.exists, path)
    with contextlib.suppress(TimeoutError):  # It may be on a file server that hangs.
        if await asyncio.wait_for(look, PATH_SECONDS):
            return ""
    return f"it lacks the hostPath {path}"


class _Runtime:
    def __init__(self, socket: str, needs: Needs) -> None:
        self._client = RuntimeClient(socket, system_wall_clock)
        self._puller = ImagePuller(self._client, system_wall_clock)
        self._secrets = Sources({(SECRET, name): each for name, each in needs.secrets.items()})

    async def aclose(self) -> None:
        await self._client.close()

    async def lack_of(self, image: NeededImage) -> str:
        """Return why a container with this image could not start on this machine, or "" if it
        could.
        """
        name = image.name
        wanted = cri.ImageSpec(image=name, runtime_handler=image.runtime_handler)
        if real_images.is_real(name, image.last_id):
            wanted.annotations[real_images.ANNOTATION] = "true"
        secrets = [Reference(SECRET, each, optional=True) for each in image.secrets]
        logins = pull_secrets.credentials(name, secrets, self._secrets)
        spec = {"image": name, "imagePullPolicy": image.pull_policy}
        try:
            await self._client.conditions(verbose=False)
        except RuntimeCallError:
            raise OSError("its node does not answer") from None
        try:
            async with asyncio.timeout(PULL_SECONDS):
                await self._puller.ensure(logins, spec, cri.PodSandboxConfig(), wanted, _unheard)
            wanted.annotations[real_images.TRIAL_ANNOTATION] = "true"
            await self._client.image(wanted)
        except TimeoutError:
            return f'the pull of the image "{name}" takes more than {PULL_SECONDS:g} s'
        except (ImagePullError, RuntimeCallError) as error:
            return str(error).removeprefix("ErrImagePull: ")
        return ""


def _unheard(kind: str, reason: str, message: str) -> None:
    """Discard an Event about a pull, since the pod that it would belong to does not exist yet."""
