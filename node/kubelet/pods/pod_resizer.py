"""Allocates and applies changes to the resources of one pod; `planning.resize` has the terms."""

import asyncio
import contextlib
from collections.abc import Callable
from dataclasses import replace

from podling.kube.objects import meta
from podling.kube.objects.meta import Object
from podling.node.kubelet.containers import linux_resources
from podling.node.kubelet.cri.runtime_client import RuntimeCallError
from podling.node.kubelet.planning import resize, resources
from podling.node.kubelet.planning.pod_view import PodView
from podling.node.kubelet.planning.resize import ResizeState
from podling.node.kubelet.pods.node_tools import NORMAL, WARNING, NodeTools

RETRY_SECONDS = 2.0
"""Seconds between attempts at a resize that is pending or has failed."""


class PodResizer:
    """Resizes one pod. Its worker calls `allocate` and `is_due` in every sync, then `apply`."""

    def __init__(
        self, tools: NodeTools, wake_after: Callable[[float], None], changed: Callable[[], None]
    ) -> None:
        """`changed` is called with each new allocation."""
        self._tools = tools
        self._wake_after = wake_after
        self._changed = changed
        self._started = False
        """Whether there is a new allocation that has not been applied to the sandbox yet."""
        self._retry_at = 0.0
        self.state = ResizeState()

    def allocate(self, pod: Object) -> Object:
        """The pod with its allocated resources: the desired ones, if the node has room."""
        allocation = self._tools.admissions.allocation(pod)
        pending = None
        if allocation is not None and allocation != resize.desired(pod):
            pending = self._tools.admissions.resize(pod)
            if pending is None:
                self._started, self._retry_at = True, 0.0
                self._tools.recorder.event(pod, NORMAL, "ResizeStarted", "Pod resize started")
                self._changed()
            else:
                self._wake_after(RETRY_SECONDS)
                pod = resize.with_allocation(pod, allocation)
        else:
            self._tools.admissions.cancel_resize(meta.uid(pod))
        if pending != self.state.pending:
            self.state = replace(self.state, pending=pending)
            if pending is not None:
                self._tools.recorder.event(pod, WARNING, f"Resize{pending.reason}", pending.message)
        return pod

    def is_due(self, view: PodView) -> bool:
        """Return whether `apply` has work. Containers that must restart for the resize go first."""
        outdated = list(resize.outdated(view.pod, view.runtime))
        restarted = {c.id for spec, c in outdated if resize.needs_restart(view.pod, spec, c)}
        if restarted:
            self.state = replace(self.state, restarted=self.state.restarted | restarted)
        if restarted or not (outdated or self._started):
            return False
        if (delay := self._retry_at - asyncio.get_running_loop().time()) > 0:
            self._wake_after(delay)
        return delay <= 0

    async def apply(self, view: PodView) -> None:
        """Apply the allocated resources to the running containers and the sandbox."""
        pod, runtime = view.pod, self._tools.runtime
        self._started, errors = False, []
        for spec, current in resize.outdated(pod, view.runtime):
            wanted = linux_resources.message(resources.of_container(pod, spec))
            try:
                await runtime.update_container(current.id, wanted)
            except RuntimeCallError as error:
                errors.append(f'container "{current.name}": {error}')
        self.state = replace(self.state, error="; ".join(errors))
        if sandbox := view.runtime.ready_sandbox:
            await runtime.update_sandbox(
                sandbox.id, linux_resources.of_sandbox(pod, self._tools.facts)
            )
            with contextlib.suppress(RuntimeCallError):  # It is listed when it is back.
                await self._tools.events.refresh(sandbox.id)
        # After success too: a runtime that reports other values than it got must not cause a loop.
        now = asyncio.get_running_loop().time()
        self._retry_at = 0.0 if self._started else now + RETRY_SECONDS
        if errors:
            self._tools.recorder.event(pod, WARNING, "ResizeError", self.state.error)
        else:
            self._tools.recorder.event(pod, NORMAL, "ResizeCompleted", "Pod resize completed")
