"""The state that one request carries through the write pipeline."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from podling.controlplane.apiserver.admission.attributes import (
    Admission,
)
from podling.controlplane.apiserver.request.options import DeleteOptions, WriteOptions
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage.interface import (
    KeyValue,
)
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.users import User
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object

MANAGER_MAX = 128
"""Characters of a manager's name."""


@dataclass(slots=True)
class Call:
    """What one request carries through the pipeline."""

    user: User
    now: float
    """Seconds since 1970 when the request came."""
    options: WriteOptions = field(default_factory=WriteOptions)
    warnings: list[str] = field(default_factory=list)
    """For people, in `Warning` headers."""
    agent: str = ""
    """The client's User-Agent: it names the manager if the request does not."""
    applies: bool = False
    """Server-side apply has decided already who owns which field."""
    weight: int = 0
    """How many values the largest of its objects has, or the body: what they cost."""

    version: Resource | None = None
    """The version of the request, if it is not the storage version."""
    replaces: KeyValue | None = None
    """What the current attempt at an update replaces."""

    def warn(self, texts: Sequence[str]) -> None:
        """Say each once, however often the change is tried."""
        if texts:
            self.warnings = list(dict.fromkeys((*self.warnings, *texts)))

    @property
    def manager(self) -> str:
        """Who owns what this call changes."""
        return self.options.field_manager or self.agent.partition("/")[0][:MANAGER_MAX]

    def context(self) -> WriteContext:
        return WriteContext(self.now, self.user)

    def admission(
        self,
        operation: str,
        kind: Kind,
        namespace: str,
        name: str,
        obj: Object | None,
        old: Object | None = None,
        subresource: str = "",
        options: DeleteOptions | None = None,
    ) -> Admission:
        """Construct the admission attributes of this request. `options` is given for DELETE."""
        return Admission(
            operation=operation,
            kind=kind,
            request_kind=kind if self.version is None else self.version.kind,
            namespace=namespace,
            name=name,
            subresource=subresource,
            obj=obj,
            old=old,
            user=self.user,
            options=options or self.options,
            warn=self.warn,
        )
