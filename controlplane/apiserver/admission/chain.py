"""Rules that concern more than one object, between decoding and storing.

A plug-in may change the object (`mutate`) and may refuse it (`validate`); it runs again whenever
the object was read again. Plug-ins run in the order in which they are given. Source: the Kubernetes
document "Admission control in Kubernetes".
"""

from collections.abc import Collection, Sequence
from typing import Protocol

from msgspec import Struct

from podling.controlplane.apiserver.users import User
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object

CREATE, UPDATE, DELETE = "CREATE", "UPDATE", "DELETE"


class Admission(Struct, frozen=True):
    """The attributes of one write."""

    operation: str
    kind: Kind
    namespace: str
    name: str
    """Empty while a generated name has not been drawn."""
    obj: Object | None
    """The new state, for plug-ins to change; None for a deletion."""
    old: Object | None
    """The state before; None for a creation."""
    user: User
    subresource: str = ""
    dry_run: bool = False


class AdmissionPlugin(Protocol):
    """One rule. Both raise an ApiError to refuse."""

    @property
    def applies_to(self) -> Collection[Kind] | None:
        """The kinds, in their storage version, for which it is called; None: all."""

    async def mutate(self, admission: Admission) -> None:
        """Change `admission.obj` in place."""

    async def validate(self, admission: Admission) -> None:
        """Look at the final state."""


class AdmissionChain:
    """All rules, as one."""

    def __init__(self, plugins: Sequence[AdmissionPlugin]) -> None:
        self._for_all = [each for each in plugins if each.applies_to is None]
        self._by_kind = {
            kind: [each for each in plugins if each.applies_to is None or kind in each.applies_to]
            for plugin in plugins
            for kind in plugin.applies_to or ()
        }

    async def mutate(self, admission: Admission) -> None:
        for plugin in self._by_kind.get(admission.kind, self._for_all):
            await plugin.mutate(admission)

    async def validate(self, admission: Admission) -> None:
        for plugin in self._by_kind.get(admission.kind, self._for_all):
            await plugin.validate(admission)
