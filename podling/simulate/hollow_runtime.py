"""The runtime of a hollow node, whose containers do what `PodRules` say."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from podling.aiokit.clock import WallClock
from podling.kube.control.informer import Informer
from podling.kube.objects import meta
from podling.node.cripb import api_pb2 as cri
from podling.node.kubelet.cri.runtime_client import RuntimeClient
from podling.node.kubelet.hollow import HOLLOW_PARTS, HollowProber
from podling.node.kubelet.parts import KubeletParts
from podling.node.kubelet.planning.pod_view import Health
from podling.simulate.pod_rules import RUN, PodRule, PodRules
from podling.simulate.runtime import Context, MemoryContainer, MemoryRuntime, MemorySandbox


class HollowRuntime(MemoryRuntime):
    """An in-memory runtime whose run-to-completion containers exit as soon as they have started."""

    def __init__(self, clock: WallClock, pod_cidr: str, pods: Informer, rules: PodRules) -> None:
        super().__init__(clock, pod_cidr=pod_cidr)
        self._pods = pods
        self._rules = rules
        self._unready: set[str] = set()
        self._followers: dict[str, Callable[[], None]] = {}
        """What to call when a container's health changes, by container ID."""

    def kubelet_parts(self) -> KubeletParts:
        """Return the parts of a kubelet that takes health from the rules instead of probes."""
        return replace(HOLLOW_PARTS, prober=partial(_RuledProber, self))

    def apply_rules(self) -> None:
        """Make the running containers follow the rules, which have changed."""
        for sandbox in self.sandboxes.values():
            for container in sandbox.containers.values():
                self._apply(sandbox, container)

    def health(self, container_id: str, changed: Callable[[], None]) -> Health:
        self._followers[container_id] = changed
        return Health(started=True, ready=container_id not in self._unready, failed="")

    def rule(self, namespace: str, pod: str, container: str) -> PodRule:
        found = self._pods.view(meta.join_key(namespace, pod))
        return RUN if found is None else self._rules.of(found, container)

    async def StartContainer(
        self, request: cri.StartContainerRequest, context: Context
    ) -> cri.StartContainerResponse:
        response = await super().StartContainer(request, context)
        self._apply(*await self._find(request.container_id, context))
        return response

    def _apply(self, sandbox: MemorySandbox, container: MemoryContainer) -> None:
        if container.status.state != cri.CONTAINER_RUNNING:
            return
        named = sandbox.config.metadata
        rule = self.rule(named.namespace, named.name, container.config.metadata.name)
        if rule.outcome in ("finish", "fail"):
            self._end(sandbox, container, rule.exit_code if rule.outcome == "fail" else 0)
        elif (rule.outcome == "unready") != (container.id in self._unready):
            self._unready ^= {container.id}
            if changed := self._followers.get(container.id):
                changed()

    def _end(
        self, sandbox: MemorySandbox, container: MemoryContainer, code: int, *, notify: bool = True
    ) -> None:
        self._unready.discard(container.id)
        self._followers.pop(container.id, None)
        super()._end(sandbox, container, code, notify=notify)


class _RuledProber(HollowProber):
    def __init__(self, hollow: HollowRuntime, runtime: RuntimeClient) -> None:
        super().__init__(runtime)
        self._hollow = hollow

    def dictated(self, container_id: str, changed: Callable[[], None]) -> Health:
        return self._hollow.health(container_id, changed)
