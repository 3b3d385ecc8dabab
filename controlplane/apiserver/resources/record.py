"""The record of one kind in one version; the same for built-in and custom kinds. Pure."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from podling.controlplane.apiserver.request.negotiation import PatchType
from podling.controlplane.apiserver.resources.structure import Structure
from podling.controlplane.apiserver.storage import encoded
from podling.controlplane.apiserver.storage.interface import KeyValue
from podling.controlplane.apiserver.strategies.autoscaling.scale import BuiltInScaling, Scaling
from podling.controlplane.apiserver.strategies.strategy import Strategy
from podling.controlplane.apiserver.tables.columns import Printer
from podling.kube.kinds import Kind
from podling.kube.objects.errors import FieldError
from podling.kube.objects.field_selectors import SelectableFields
from podling.kube.objects.meta import Object
from podling.kube.patches.field_sets import FieldSet
from podling.kube.patches.granular import Schema

ALL_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "update", "watch")


@dataclass(frozen=True, slots=True)
class Subresource:
    """A part of an object with a path of its own, such as `status` or `scale`."""

    name: str
    api_version: str
    kind: str
    """Of the body, which may differ from the parent's."""
    verbs: tuple[str, ...]
    served: bool = True
    """False: known, so that a request for it gets a clear error, but not built yet."""

    @property
    def group(self) -> str:
        return self.api_version.rpartition("/")[0]

    @property
    def version(self) -> str:
        return self.api_version.rpartition("/")[2]


@dataclass(frozen=True, slots=True)
class Names:
    """What people call the resource, beside its plural."""

    singular: str
    short: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    """`kubectl get all` lists what is in the category `all`."""


#: (new, old or None at the creation), both as they are stored -> what is wrong with the new one.
VersionRules = Callable[[Object, Object | None], list[FieldError]]


def no_rules(new: Object, old: Object | None) -> list[FieldError]:
    """A version that demands what the stored one does."""
    return []


@dataclass(frozen=True, slots=True)
class Conversion:
    """To the version that is stored, and back. Each consumes the object that it is given."""

    stored: "Resource"
    to_stored: Callable[[Object], Object]
    from_stored: Callable[[Object], Object]
    validate: VersionRules = no_rules
    """What this version demands besides."""
    validates_alone: bool = False
    """Objects are written in this version if they are valid in it; the stored one's rules are for
    those who write in that."""
    batch: Callable[[list[Object]], list[Object]] | None = None
    """`from_stored` for many objects at once, where a webhook is called."""


@dataclass(frozen=True, slots=True, eq=False)
class Resource:
    """One kind in one version, as this server serves it."""

    kind: Kind
    names: Names
    verbs: tuple[str, ...]
    storage_prefix: str
    """First part of every key, with a slash at both ends: `/registry/services/specs/`. The versions
    of a kind have the same: they are views of the same objects. Empty: nothing is stored, and each
    request is answered by a handler of the kind's own."""
    structure: Structure
    schema: Schema
    """For server-side apply."""
    strategy: Strategy
    printer: Printer
    subresources: Mapping[str, Subresource] = field(default_factory=dict)
    reset: Mapping[str, FieldSet] = field(default_factory=dict)
    """Subresource, or "" for the object itself -> the fields that a write there does not touch."""
    selectable: SelectableFields = field(default_factory=SelectableFields)
    """By which clients of this version may select; paths lead through the stored object."""
    indexed: SelectableFields | None = None
    """What is kept beside each stored object, where other versions know fields by other names."""
    restore: Callable[[Object], None] | None = None
    """Brings a stored object, in place, up to a schema that may have changed since."""
    migrate: Callable[[Object], Object] | None = None
    """Converts a stored object that has another version still, and waits for another server."""
    scaling: Scaling = field(default_factory=BuiltInScaling)
    patch_types: tuple[PatchType, ...] = tuple(PatchType)
    deprecation: str = ""
    """What every client of this version is warned with."""
    returns_deleted_object: bool = False
    """A deletion is answered with the object, not with a Status."""
    conversion: Conversion | None = None
    """None: this is the version that is stored."""
    warning: str = ""
    """The warning on creation; not empty if nothing acts on the kind's objects yet."""
    spec_hash: int = 0
    """Of a custom kind: changes with the spec and the accepted names of its definition.

    The generation would not do: a deletion raises it."""

    @property
    def stored(self) -> "Resource":
        """The record of the version that is stored: reads and writes of the store go by it."""
        return self if self.conversion is None else self.conversion.stored

    @property
    def is_stored(self) -> bool:
        return bool(self.storage_prefix)

    @property
    def served_subresources(self) -> tuple[Subresource, ...]:
        """Those that discovery lists."""
        return tuple(part for part in self.subresources.values() if part.served)

    def to_stored(self, obj: Object) -> Object:
        """The object in the version that is stored; consumes `obj`."""
        return obj if self.conversion is None else self.conversion.to_stored(obj)

    def from_stored(self, obj: Object) -> Object:
        """A stored object in this version; consumes `obj`."""
        return obj if self.conversion is None else self.conversion.from_stored(obj)

    def load(self, kv: KeyValue) -> Object:
        """The object in a value of the store, with its resourceVersion. Raises Undecodable."""
        obj = encoded.load(self.kind, kv, self.restore)
        return obj if self.migrate is None else self.migrate(obj)

    def upgrade(self, old: Object, new: Object) -> None:
        """Give `old` what `new` has got: the defaults and zero values of this release.

        An object that an earlier release stored without them would otherwise count as changed.
        """
        self.strategy.default(old)
        self.structure.fill_zeros(old, [name for name in new if new[name] != old.get(name, ...)])

    def is_current(self, kv: KeyValue, upgraded: Object) -> bool:
        """Whether a value has the form that is written now: then no change is nothing to write."""
        if self.restore is None:
            return encoded.dump(upgraded) == kv.value
        return encoded.is_current(self.kind, kv)

    @property
    def waits(self) -> bool:
        """Objects are converted by a webhook."""
        return self.migrate is not None or bool(self.conversion and self.conversion.batch)

    def serve(self, kv: KeyValue) -> bytes:
        """A value of the store as JSON for clients of this version. Raises Undecodable."""
        if self.restore is None:
            return encoded.serve(self.kind, kv)[0]
        return encoded.encode(self.kind, self.selectable, kv, self.restore).value

    def all_from_stored(self, objects: list[Object]) -> list[Object]:
        """Several stored objects in this version; consumes them."""
        if self.conversion is not None and self.conversion.batch is not None:
            return self.conversion.batch(objects)
        return [self.from_stored(obj) for obj in objects]

    def storage_key(self, namespace: str, name: str) -> bytes:
        """Where the store keeps an object: prefix, namespace if there is one, name."""
        if self.kind.namespaced:
            return f"{self.storage_prefix}{namespace}/{name}".encode()
        return f"{self.storage_prefix}{name}".encode()

    def storage_range(self, namespace: str = "") -> bytes:
        """The prefix of all keys of the kind, or of those in one namespace."""
        if namespace and self.kind.namespaced:
            return f"{self.storage_prefix}{namespace}/".encode()
        return self.storage_prefix.encode()
