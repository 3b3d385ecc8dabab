"""The state that one request carries through the write pipeline."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, field

from podling.controlplane.apiserver.admission.attributes import (
    Admission,
)
from podling.controlplane.apiserver.request.messages import ApiRequest
from podling.controlplane.apiserver.request.options import DeleteOptions, WriteOptions
from podling.controlplane.apiserver.request.routes import Route
from podling.controlplane.apiserver.resources.record import Resource
from podling.controlplane.apiserver.storage.interface import (
    KeyValue,
)
from podling.controlplane.apiserver.strategies.strategy import WriteContext
from podling.controlplane.apiserver.users import User
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object

MANAGER_MAX = 128
"""The most characters in a field manager name that is derived from a User-Agent."""


@dataclass(slots=True)
class Call:
    """The user, options and warnings of one request on its way through the write pipeline."""

    user: User
    now: float
    """The Unix time at which the request arrived."""
    options: WriteOptions = field(default_factory=WriteOptions)
    warnings: list[str] = field(default_factory=list)
    """The texts to send in `Warning` headers."""
    agent: str = ""
    """The client's User-Agent, which names the field manager if the request does not."""
    has_managers: bool = False
    """True if the change comes with its `managedFields`, as that of an apply or a Scale does."""
    weight: int = 0
    """The number of JSON values in the body or the largest object, as a measure of cost."""

    emptied: list[str] = field(default_factory=list)
    """The paths of the empty lists and maps that were removed from the request's object."""
    version: Resource | None = None
    """The resource in the request's version, if the pipeline works in another."""
    replaces: KeyValue | None = None
    """The stored value that the current attempt at an update replaces."""
    is_exempt: bool = False
    """True if webhooks and policies do not see the writes of this call."""
    origin: tuple[ApiRequest, Route] | None = None
    """The request that this call serves; None for the server's own writes."""
    deadline: float = math.inf
    """The time of the event loop at which the client's `?timeout=` ends."""

    def warn(self, texts: Sequence[str]) -> None:
        """Add warnings to the response, skipping those that an earlier attempt already added."""
        if texts:
            self.warnings[:] = dict.fromkeys((*self.warnings, *texts))

    async def announce_change(self) -> None:
        """Tell a fault rule, if there is one, that a change is about to be stored."""
        if self.origin and (before_change := self.origin[0].before_change):
            await before_change()

    @property
    def manager(self) -> str:
        """The field manager that owns the fields which this request changes."""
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
            warnings=self.warnings,
            weight=self.weight,
            is_exempt=self.is_exempt,
            deadline=self.deadline,
        )
