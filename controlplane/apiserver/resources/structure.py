"""What the objects of a kind look like, whether Kubernetes or a definition says it."""

from collections.abc import Iterable, Mapping
from typing import Protocol

from podling.kube import schema, zero_values
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from podling.kube.schema import Findings


class Structure(Protocol):
    """Of one kind in one version."""

    @property
    def type_name(self) -> str:
        """In the OpenAPI documents."""

    @property
    def list_type_name(self) -> str: ...

    def check(self, obj: Object, *, keep_empty: bool = False, merged: bool = False) -> Findings:
        """Bring a new state, in place, into the form that is stored, and say what was wrong.

        A configuration that is applied keeps its null and empty fields: they are its own. The
        `merged` result of an apply keeps the nulls of a custom resource, for validation to judge.
        """

    def fill_zeros(self, obj: Object, only: Iterable[str] | None = None) -> None:
        """Add the fields that upstream always writes; with `only`, to those top-level fields."""

    def empty(self) -> Object:
        """The object in which nothing is set, which must not be changed."""

    def components(self) -> Mapping[str, Object]:
        """OpenAPI v3 schemas by type name, of types that the built-in table does not have."""

    def definitions(self) -> Mapping[str, Object]:
        """The same for OpenAPI v2."""


class BuiltInStructure:
    """Implements `Structure` by the table of Kubernetes' own types."""

    def __init__(self, kind: Kind) -> None:
        self.type_name = schema.type_of(kind)
        self.list_type_name = schema.type_named(kind.api_version, kind.list_kind) or self.type_name

    def check(self, obj: Object, *, keep_empty: bool = False, merged: bool = False) -> Findings:
        return schema.check(self.type_name, obj, keep_empty=keep_empty)

    def fill_zeros(self, obj: Object, only: Iterable[str] | None = None) -> None:
        zero_values.fill(self.type_name, obj, only)

    def empty(self) -> Object:
        return zero_values.empty(self.type_name)

    def components(self) -> Mapping[str, Object]:
        return {}

    def definitions(self) -> Mapping[str, Object]:
        return {}
