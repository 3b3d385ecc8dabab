"""What one kind fills into the pipeline that all kinds share.

The pipeline (podling.controlplane.apiserver.registry.registry) calls a strategy in this order:

* create: `default`, admission, `default` again, `prepare_create`, `validate`, `warnings`
* update: `default`, `prepare_update`, `validate_update`, `warnings`
* write to `/status`: `default`, `prepare_status`, `validate_status`
* write to one of `parts`: `default`, and the two functions of the part
* delete: `graceful_deletion`, `prepare_delete`

The functions that change an object do so in place: it belongs to the request. The old object
changes only in that `prepare_update` gives it the defaults that it was stored without. Structure
(types, unknown fields) has been checked against the schema before, which also dropped nulls and
wrote quantities in their canonical form. After the first `default`, the fields that Go always
writes are there with their zero values, which include null (`podling.kube.zero_values`).

The pipeline itself owns name generation, uid, creationTimestamp, deletionTimestamp,
resourceVersion and namespace/name agreement with the URL. The strategy owns everything of a kind
that is left: its defaults, what a writer may not set, generation, and what is valid.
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
"""What of the metadata most kinds let a controller write through `/status`."""


class WriteContext(Struct, frozen=True):
    """What a strategy may know of the request besides the objects."""

    now: float
    """Seconds since the Unix epoch."""
    user: User = ANONYMOUS_USER


@dataclass(frozen=True, slots=True)
class Part:
    """A subresource that is a view of the object itself, through which only a part changes."""

    prepare: Callable[[Object, Object], None]
    """(new, old): put back all but the part; set the generation."""
    validate: Callable[[Object, Object], list[FieldError]]
    """(new, old): what is wrong with the change."""


class Strategy(Protocol):
    """One kind's part of the pipeline. Every function is pure but for the object it is handed."""

    @property
    def kind(self) -> Kind: ...

    @property
    def allow_unconditional_update(self) -> bool:
        """A PUT without a resourceVersion overwrites whatever is there; otherwise it is invalid."""

    @property
    def allow_create_on_update(self) -> bool:
        """A PUT to a name that does not exist creates the object."""

    @property
    def tolerates_stored_errors(self) -> bool:
        """An update may keep the errors that an update without changes would have."""

    @property
    def status_metadata(self) -> tuple[str, ...]:
        """Which of `STATUS_METADATA` a write to `/status` may change."""

    @property
    def parts(self) -> Mapping[str, Part]:
        """Subresource -> how it is written, besides `status`."""

    @property
    def orphans(self) -> bool:
        """A deletion that does not say what becomes of dependents leaves them alone."""

    @property
    def orphan_warning(self) -> str:
        """The warning that such a deletion gets."""

    def default(self, obj: Object) -> None:
        """Fill in what the writer left out. Idempotent."""

    def prepare_create(self, obj: Object, context: WriteContext) -> None:
        """Drop what a creator may not set (status, say); set generation 1 where the kind has it."""

    def validate(self, obj: Object) -> list[FieldError]:
        """What is wrong with a new object, metadata included."""

    def prepare_update(self, new: Object, old: Object, context: WriteContext) -> None:
        """Put back what a write to the main resource may not touch; bump generation if due."""

    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        """What is wrong with `new` in the place of `old`; covers all that `validate` checks."""

    def prepare_status(self, new: Object, old: Object, context: WriteContext) -> None:
        """Put back everything but status."""

    def validate_status(self, new: Object, old: Object) -> list[FieldError]:
        """What is wrong with a write to `/status`."""

    def prepare_delete(self, obj: Object, context: WriteContext) -> None:
        """Change an object that is about to be deleted for the first time: add what holds it."""

    def can_wait(self, new: Object, old: Object) -> bool:
        """Whether this update may wait a moment, to be written in a batch with others."""

    def graceful_deletion(self, obj: Object, options: Mapping[str, Any]) -> int:
        """Grace period in seconds; 0: the object is removed immediately.

        `options` are DeleteOptions. Finalizers are the pipeline's concern, not this one's.
        """

    def warnings(self, obj: Object) -> list[str]:
        """What is accepted but unwise, for `Warning` headers."""
