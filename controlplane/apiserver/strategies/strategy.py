"""`Strategy`, the interface through which one kind takes part in the write pipeline.

The registry calls a strategy in this order:

* create: `default`, admission, `default` again, `prepare_create`, `validate`, `warnings`
* update: `default`, `prepare_update`, `validate_update`, `warnings`
* write to `/status`: `default`, `prepare_status`, `validate_status`
* write to one of `parts`: `default`, and the two functions of the part
* delete: `graceful_deletion`, `prepare_delete`

Methods change the new object in place, since it belongs to the request. The old object changes only
when `prepare_update` gives it the defaults that it was stored without. Types and unknown fields
have already been checked against the schema, which also dropped nulls and made quantities
canonical. After the first `default`, the fields that Go always writes are present with their zero
values, which include null (`podling.kube.zero_values`).

The pipeline itself handles generated names, uid, creationTimestamp, deletionTimestamp,
resourceVersion, and agreement of name and namespace with the URL. The strategy handles the rest:
defaults, fields that clients may not set, generation, and validation.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Protocol

from msgspec import Struct

from podling.controlplane.apiserver.users import ANONYMOUS_USER, User
from podling.kube.kinds import Kind
from podling.kube.objects.errors import FieldError
from podling.kube.objects.meta import Object

STATUS_METADATA = ("annotations", "labels", "finalizers", "ownerReferences")
"""The metadata fields that most kinds let a controller change through `/status`."""


class WriteContext(Struct, frozen=True):
    """The time and user of a request, which are all that a strategy knows besides the objects."""

    now: float
    """Seconds since the Unix epoch."""
    user: User = ANONYMOUS_USER


@dataclass(frozen=True, slots=True)
class Part:
    """A subresource that takes the whole object but changes only a part, such as `resize`."""

    prepare: Callable[[Object, Object], None]
    """Called with (new, old): restores everything but the part, and sets the generation."""
    validate: Callable[[Object, Object], list[FieldError]]
    """Called with (new, old): returns the validation errors of the change."""


class Strategy(Protocol):
    """One kind's steps in the write pipeline. They have no effect except on the given object."""

    @property
    def kind(self) -> Kind: ...

    @property
    def allow_unconditional_update(self) -> bool:
        """Whether a PUT without a resourceVersion overwrites the object, instead of being
        invalid.
        """

    @property
    def allow_create_on_update(self) -> bool:
        """Whether a PUT to a name that does not exist creates the object."""

    @property
    def tolerates_stored_errors(self) -> bool:
        """Whether an update may keep validation errors that the stored object already has."""

    @property
    def status_metadata(self) -> tuple[str, ...]:
        """The fields of `STATUS_METADATA` that a write to `/status` may change."""

    @property
    def parts(self) -> Mapping[str, Part]:
        """The subresources other than `status` that change a part of the object, by name."""

    @property
    def orphans(self) -> bool:
        """Whether a delete without a propagation policy orphans the dependents."""

    @property
    def orphan_warning(self) -> str:
        """The warning for a delete that orphans dependents by default."""

    def default(self, obj: Object) -> None:
        """Fill in defaults for the fields that the client left out. Idempotent."""

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        """Drop what a creator may not set (status, say); set generation 1 where the kind has it."""

    def validate(self, obj: Object) -> list[FieldError]:
        """Return the validation errors of a new object, including its metadata."""

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        """Restore the fields that an update may not change, and increment the generation if
        needed.
        """

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        """Return the validation errors of an update, including everything that `validate`
        checks.
        """

    def prepare_status(self, new: Object, old: Object, context: WriteContext) -> None:
        """Restore everything but the status from the old object."""

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        """Return the validation errors of a write to `/status`."""

    def prepare_delete(self, obj: Object, context: WriteContext) -> None:
        """Modify an object on its first delete, for example by adding a finalizer."""

    def can_wait(self, new: Object, old: Object) -> bool:
        """Whether this update may wait a moment, to be written in a batch with others."""

    def graceful_deletion(self, obj: Object, options: Mapping[str, Any]) -> int:
        """Return the grace period in seconds; 0 removes the object immediately.

        `options` are DeleteOptions. Finalizers are handled by the pipeline, not here.
        """

    def warnings(self, obj: Object) -> list[str]:
        """Return warnings about a valid but questionable object, for `Warning` headers."""

    def update_warnings(self, new: Object, old: Object) -> list[str]:
        """Like `warnings`, for an update."""
