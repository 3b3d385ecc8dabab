"""The attributes of a request, as admission plugins see them."""

import math
from collections.abc import Callable, Sequence

from msgspec import Struct

from podling.controlplane.apiserver.request import audit_annotations
from podling.controlplane.apiserver.request.options import DeleteOptions, WriteOptions
from podling.controlplane.apiserver.users import User
from podling.kube.kinds import Kind
from podling.kube.objects import errors
from podling.kube.objects.meta import Object

CREATE, UPDATE, DELETE, CONNECT = "CREATE", "UPDATE", "DELETE", "CONNECT"
WRITES = (CREATE, UPDATE, DELETE)


class Admission(Struct):
    """The attributes of one attempt at a request. `Call.admission` constructs them."""

    operation: str
    kind: Kind
    """The kind of the addressed object, in its storage version."""
    request_kind: Kind
    """The same kind in the group and version that the client used."""
    namespace: str
    name: str
    subresource: str
    obj: Object | None
    """The new object in its storage version, which mutating plugins change in place.

    It is None for DELETE. For CONNECT it holds the options, such as a PodExecOptions, and for the
    `token` subresource the TokenRequest. For `scale` and `binding` it is the whole updated object.
    Webhooks and policies get a Binding or an Eviction instead, in a CREATE that only they see.
    """
    old: Object | None
    """The stored object; None for CREATE and CONNECT."""
    user: User
    options: WriteOptions | DeleteOptions
    warn: Callable[[Sequence[str]], None]
    """Adds warnings to the response. A repeated text is sent once."""
    reinvocation: dict[str, object] = {}
    """A mutating plugin requests a second mutating pass by storing its state under its name."""
    is_reinvocation: bool = False
    """True during the second mutating pass."""
    warnings: Sequence[str] = ()
    """The warnings that the request has collected so far."""
    weight: int = 0
    """The number of JSON values in the object, as a measure of cost."""
    is_exempt: bool = False
    """True if webhooks and policies do not see this request."""
    generates_name: bool = False
    """True if `name` was made from `generateName`. Mutating webhooks do not see such a name."""
    is_mutated: bool = False
    """True once a webhook or policy has changed the object."""
    deadline: float = math.inf
    """The time of the event loop at which the client's `?timeout=` ends."""

    @property
    def dry_run(self) -> bool:
        return self.options.dry_run

    def annotate(self, key: str, value: str) -> None:
        """Add an annotation to the request's audit event, if it is audited."""
        audit_annotations.annotate(key, value)

    def forbidden(self, message: str) -> errors.Forbidden:
        """Return the error that rejects this request."""
        return errors.Forbidden(kind=self.kind, name=self.name, message=message)
