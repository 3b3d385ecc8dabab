"""The contract of an admission plugin, and the chain that runs the plugins.

All mutating plugins run first, in order, and once more if one of them requests reinvocation. The
validating plugins then see the final object. A plugin may be both, and may await I/O. When a write
is retried after a conflict, the whole chain runs again. Source: the Kubernetes document "Admission
control in Kubernetes".
"""

from collections.abc import Collection, Sequence
from typing import Protocol, TypeVar, runtime_checkable

from podling.controlplane.apiserver.admission.attributes import CONNECT, WRITES, Admission
from podling.kube.kinds import Kind


class Scope(Protocol):
    """The requests for which a plugin is called."""

    @property
    def applies_to(self) -> Collection[Kind] | None:
        """The kinds, in their storage version; None means all kinds."""

    @property
    def operations(self) -> Collection[str]:
        """Any of CREATE, UPDATE, DELETE and CONNECT."""


@runtime_checkable
class MutatingPlugin(Scope, Protocol):
    async def mutate(self, admission: Admission) -> None:
        """Change `admission.obj` in place, or raise an ApiError. Must be idempotent."""


@runtime_checkable
class ValidatingPlugin(Scope, Protocol):
    async def validate(self, admission: Admission) -> None:
        """Raise an ApiError to reject the request. Must not change the object."""


AdmissionPlugin = MutatingPlugin | ValidatingPlugin
P = TypeVar("P", bound=Scope)


class AdmissionChain:
    """Runs plugins in the given order, each only for the requests in its scope."""

    def __init__(self, plugins: Sequence[AdmissionPlugin]) -> None:
        self._mutating = _index([each for each in plugins if isinstance(each, MutatingPlugin)])
        self._validating = _index([each for each in plugins if isinstance(each, ValidatingPlugin)])

    async def mutate(self, admission: Admission) -> None:
        by_kind = self._mutating[admission.operation]
        plugins = by_kind.get(admission.kind, by_kind[None])
        for plugin in plugins:
            await plugin.mutate(admission)
        if admission.reinvocation:
            admission.is_reinvocation = True
            for plugin in plugins:
                await plugin.mutate(admission)

    async def validate(self, admission: Admission) -> None:
        by_kind = self._validating[admission.operation]
        for plugin in by_kind.get(admission.kind, by_kind[None]):
            await plugin.validate(admission)


def _index(plugins: Sequence[P]) -> dict[str, dict[Kind | None, list[P]]]:
    """Group plugins by operation and kind. The key None stands for kinds that no plugin names."""
    kinds = {kind for plugin in plugins for kind in plugin.applies_to or ()}
    return {
        operation: {
            kind: [
                each
                for each in plugins
                if operation in each.operations
                and (each.applies_to is None or kind in each.applies_to)
            ]
            for kind in (None, *kinds)
        }
        for operation in (*WRITES, CONNECT)
    }
