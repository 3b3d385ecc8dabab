"""The actions and waits that scenarios perform on a simulated cluster."""

import asyncio
import contextlib
from collections.abc import Callable, Iterator
from typing import Any

from podling.kube import kinds
from podling.kube.client.client import Client
from podling.kube.kinds import Kind
from podling.kube.objects import conditions, meta, pod_state
from podling.kube.objects.errors import TooManyRequests
from podling.kube.objects.meta import Object
from podling.tools.simulate.cluster.machines import Machines
from podling.tools.simulate.cluster.state import State
from podling.tools.simulate.cluster.wall_clock import SteppingClock
from podling.tools.simulate.traces import Trace, Violation

TIMEOUT = 1800.0
"""Seconds after which a scenario gives up waiting for a condition and fails."""
EVICTION_RETRY = 5.0
"""Seconds between eviction attempts, the same as in `kubectl drain`."""


class User:
    """An admin client that no faults are injected into. The namespace defaults to `default`."""

    def __init__(
        self, client: Client, state: State, machines: Machines, trace: Trace, clock: SteppingClock
    ) -> None:
        self.clock = clock
        self.client = client
        self.state = state
        self.machines = machines
        self._trace = trace
        self._changed = asyncio.Event()
        state.observers.append(lambda *_: self._changed.set())

    async def create(
        self, kind: Kind, name: str, spec: Object | None = None, **fields: Any
    ) -> Object:
        """Create an object. `fields` are further top-level fields, such as `metadata` or `data`."""
        metadata = {"name": name, "namespace": _namespace(kind), **fields.pop("metadata", {})}
        obj = {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": metadata, **fields}
        return await self._seen(
            await self.client.create(kind, obj | ({"spec": spec} if spec else {}))
        )

    async def change(self, kind: Kind, name: str, **spec: Any) -> None:
        """Merge fields into the object's spec."""
        await self._seen(await self.client.patch(kind, name, {"spec": spec}, _namespace(kind)))

    async def delete(self, kind: Kind, name: str, policy: str = "Background") -> None:
        """Delete an object with the given propagation policy, and wait until it is gone."""
        uid = meta.uid(self.state.get(kind, name))
        await self.client.delete(kind, name, _namespace(kind), propagation_policy=policy)
        await self.until(
            f"{kind.kind} {name} is gone", lambda: meta.uid(self.state.get(kind, name)) != uid
        )

    async def evict(self, pod: str) -> None:
        """Evict a pod, retrying until its disruption budget allows it. Raises TimeoutError."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        async with asyncio.timeout(TIMEOUT):
            while True:
                with contextlib.suppress(TooManyRequests):
                    await self.client.create_subresource(
                        kinds.POD, pod, "eviction", eviction, "default"
                    )
                    return
                await asyncio.sleep(EVICTION_RETRY)

    def ready(self, prefix: str) -> list[Object]:
        """The ready pods whose names begin with `prefix`."""
        pods = self.state.of(kinds.POD, prefix)
        return [pod for pod in pods if pod_state.is_active(pod) and pod_state.is_ready(pod)]

    async def until(self, what: str, holds: Callable[[], object]) -> None:
        """Wait for a condition on `state`. Raises Violation after TIMEOUT."""
        try:
            async with asyncio.timeout(TIMEOUT):
                while not holds():
                    self._changed.clear()
                    await self._changed.wait()
        except TimeoutError:
            raise Violation("progress", f"timed out waiting until {what}") from None
        self._trace.note("reached", what)

    async def until_status(self, kind: Kind, name: str, **wanted: object) -> None:
        """Wait until the status of the current generation has the `wanted` fields. Absent ones
        count as 0.
        """

        def holds() -> bool:
            obj = self.state.get(kind, name)
            status, generation = obj.get("status") or {}, meta.generation(obj)
            current = status.get("observedGeneration", generation) == generation
            return current and all(status.get(field, 0) == wanted[field] for field in wanted)

        await self.until(f"{kind.kind} {name} has {wanted}", holds)

    async def until_condition(
        self, kind: Kind, name: str, type_: str, status: str = "True"
    ) -> None:
        await self.until(
            f"{kind.kind} {name} has {type_}={status}",
            lambda: conditions.status_of(self.state.get(kind, name), type_) == status,
        )

    async def until_count(self, kind: Kind, prefix: str, count: int) -> None:
        """Wait until exactly `count` objects have names that begin with `prefix`."""
        await self.until(
            f"there are {count} {kind.plural} {prefix}*",
            lambda: len(self.state.of(kind, prefix)) == count,
        )

    @contextlib.contextmanager
    def always(self, what: str, holds: Callable[[], object]) -> Iterator[None]:
        """Assert that a condition holds after every single change for the duration of the `with`
        block.
        """

        def check(*_: object) -> None:
            if not holds():
                self._trace.fail("safety", f"it no longer holds that {what}")

        self.state.observers.append(check)
        yield
        self.state.observers.remove(check)

    async def _seen(self, written: Object) -> Object:
        await asyncio.sleep(0)  # `state` follows the store by one turn of the loop
        return written


def _namespace(kind: Kind) -> str:
    return "default" if kind.namespaced else ""
