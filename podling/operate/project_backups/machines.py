"""Sends the steps of a restore to the machine of a node, which may be this one."""

import contextlib
from collections.abc import AsyncGenerator
from typing import Final

import aiohttp
import msgspec

from podling.aiokit.concurrency.own_threads import in_own_thread
from podling.cluster.layout import ADMIN, Layout
from podling.cluster.machines import roster
from podling.cluster.machines.roster import Machine
from podling.cluster.network.addresses import AGENT_PORT
from podling.cluster.state import cluster_file
from podling.controlplane.controllers.storage.volume_folders import VolumeFolders
from podling.kube.objects import own_volumes
from podling.operate.machines import agent_client
from podling.operate.project_backups.messages import Filled, Order
from podling.operate.volumes import process_command, restore_uploads
from podling.operate.volumes.agent import capture_stream
from podling.operate.volumes.agent.remote_volumes import RemoteVolumes

FILLING: Final = "podling.operate.project_backups.filling"
TIMEOUT: Final = aiohttp.ClientTimeout(sock_connect=5, sock_read=60)


class Machines:
    """A node of "" stands for the shared volumes. The methods raise OSError and ValueError."""

    def __init__(self, layout: Layout, namespace_uid: str) -> None:
        self._layout = layout
        self._uid = namespace_uid
        self._cluster = cluster_file.load(layout.cluster_file)

    def _other(self, node: str) -> Machine | None:
        own = {"", *(each.name for each in self._cluster.nodes)}
        if self._cluster.machine is None or node in own:
            return None
        for machine in roster.load(self._layout).machines:
            if machine.node_name == node:
                return machine
        raise ValueError(f"no machine of the cluster has the node {node}")

    async def write(self, nodes: set[str], digest: str, offset: int, part: bytes) -> int:
        """Give the nodes a part of an upload, and return the bytes that all of them have."""
        restore_uploads.file(self._layout, self._uid, digest)  # This checks the name.
        sizes = []
        for machine in {*map(self._other, nodes)}:
            if machine is None:
                arguments = self._layout, self._uid, digest, offset, part
                sizes.append(await in_own_thread(restore_uploads.write, *arguments))
            else:
                path = f"/{self._uid}/{digest}?offset={offset}"
                sizes.append(int(await self._ask(machine, "PUT", path, part)))
        return min(sizes)

    async def remove_upload(self, nodes: set[str]) -> None:
        for machine in {*map(self._other, nodes)}:
            with contextlib.suppress(OSError):  # It is removed as abandoned then.
                if machine is None:
                    await in_own_thread(restore_uploads.remove, self._layout, self._uid)
                else:
                    await self._ask(machine, "DELETE", f"/{self._uid}")

    def by_machine(self, order: Order) -> list[Order]:
        """Split an order, so that each machine reads its upload once."""
        shares: dict[Machine | None, Order] = {}
        for claim, target in order.targets.items():
            machine = self._other(own_volumes.node_of(target.folder))
            empty = Order(order.namespace_uid, order.digest, {})
            shares.setdefault(machine, empty).targets[claim] = target
        return [*shares.values()]

    async def fill(self, order: Order) -> None:
        """Carry out an order that concerns one machine."""
        body, (first, *_) = msgspec.json.encode(order), order.targets.values()
        if machine := self._other(own_volumes.node_of(first.folder)):
            answer = await self._ask(machine, "POST", "", body)
        else:
            async with contextlib.aclosing(filling(self._layout, body)) as output:
                answer = b"".join([each async for each in output])
        if not answer.strip():
            raise OSError("the process that unpacks the backup was killed")
        if problem := msgspec.json.decode(answer, type=Filled).problem:
            raise OSError(f"machine {machine.name}: {problem}" if machine else problem)

    async def remove_folder(self, folder: str) -> None:
        layout, is_local = self._layout, self._other(own_volumes.node_of(folder)) is None
        folders = VolumeFolders(layout.volumes) if is_local else RemoteVolumes(layout, shared=False)
        await folders.remove(own_volumes.source_of(folder))

    async def _ask(self, machine: Machine, method: str, path: str, body: bytes = b"") -> bytes:
        url = f"https://{machine.address}:{AGENT_PORT}/v1/restores{path}"
        try:
            async with (
                agent_client.session(self._layout, ADMIN) as session,
                session.request(
                    method, url, data=body, timeout=TIMEOUT, allow_redirects=False
                ) as response,
            ):
                content = b""
                async for piece in response.content.iter_any():
                    content = (content + piece).lstrip()[: agent_client.ANSWER_MAX]
        except (aiohttp.ClientError, TimeoutError) as error:
            raise OSError(agent_client.silence(machine, error)) from None
        if response.status == 404:
            raise OSError(f"machine {machine.name} runs an older release; run: podling upgrade")
        if not response.ok:
            refusal = msgspec.json.decode(content, type=dict[str, str])
            raise OSError(f"machine {machine.name}: {refusal.get('message')}")
        return content


def filling(layout: Layout, order: bytes) -> AsyncGenerator[bytes]:
    """Start the process `filling` on this machine, and yield its output."""
    return capture_stream.output_of(process_command(FILLING, layout.root), order)
