"""The containers of one pod that are being stopped.

Each has a task of its own, so that a long grace period keeps nothing else waiting.
"""

import asyncio
import logging
from collections.abc import Callable, Coroutine
from typing import Any

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.kubelet.cri.runtime_client import RuntimeCallError
from podling.node.kubelet.planning import pod_status
from podling.node.kubelet.planning.pod_plan import Kill
from podling.node.kubelet.planning.pod_view import PodView
from podling.node.kubelet.planning.start_failures import RETRY
from podling.node.kubelet.pods.node_tools import NodeTools
from podling.node.kubelet.pods.pod_actions import PodActions

log = logging.getLogger(__name__)

#: Starts a task with the given name.
Spawn = Callable[[Coroutine[Any, Any, None], str], asyncio.Task[None]]


class PodKills:
    """Stops the containers that a pod's plan says to kill."""

    def __init__(self, tools: NodeTools, spawn: Spawn) -> None:
        self._tools = tools
        self._spawn = spawn
        self._killing: dict[str, tuple[asyncio.Task[None], int]] = {}
        """The task and the grace period, by container id."""
        self._to_restart: dict[str, str] = {}
        """For each container name, the ID of the last container that was killed for a restart."""

    @property
    def under_way(self) -> frozenset[str]:
        """Ids of the containers that are being stopped."""
        return frozenset(self._killing)

    @property
    def to_restart(self) -> frozenset[str]:
        """Ids of the containers that were killed in order to start them again."""
        return frozenset(self._to_restart.values())

    def begin(self, view: PodView, kill: Kill) -> None:
        if kill.restart:
            self._to_restart[kill.name] = kill.container_id
        container = view.runtime.by_id(kill.container_id)
        sandbox_id = container.sandbox_id if container is not None else ""
        addresses = pod_status.pod_ips(view, self._tools.facts.host_ips)
        work = self._kill(view.pod, kill, sandbox_id, next(iter(addresses), ""))
        self._killing[kill.container_id] = (self._spawn(work, f"kill-{kill.name}"), kill.grace)

    def hurry(self, view: PodView) -> None:
        """Cancel the kills whose container has ended, or whose grace period has since been
        shortened.
        """
        running = {container.id for container in view.runtime.running}
        for container_id, (task, given) in list(self._killing.items()):
            if view.grace_period < given or container_id not in running:
                del self._killing[container_id]
                task.cancel()

    async def _kill(self, pod: Object, kill: Kill, sandbox_id: str, address: str) -> None:
        task = asyncio.current_task()
        try:
            earlier = [self._killing[each][0] for each in kill.after if each in self._killing]
            await PodActions(self._tools).kill(pod, kill, sandbox_id, address, earlier)
        except RuntimeCallError as error:
            log.warning("pod %s: cannot stop container %s: %s", meta.key(pod), kill.name, error)
            await asyncio.sleep(RETRY.initial)
        finally:
            # A kill with a shorter grace may have taken this one's place.
            if self._killing.get(kill.container_id, (None, 0))[0] is task:
                del self._killing[kill.container_id]
