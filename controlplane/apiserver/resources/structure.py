"""The interface to the schema of a kind, whether it is built in or comes from a CRD."""

from collections.abc import Iterable, Mapping
from typing import Protocol

from podling.kube import schema, zero_values
from podling.kube.kinds import Kind
from podling.kube.objects.meta import Object
from podling.kube.schema import Findings


class Structure(Protocol):
    """The schema of one kind in one version."""

    @property
    def type_name(self) -> str:
        """The name of the kind's type in the OpenAPI documents."""

    @property
    def list_type_name(self) -> str: ...

    def check(self, obj: Object, *, keep_empty: bool = False, merged: bool = False) -> Findings:
        """Normalize an object in place to its stored form, and return the problems found.

        With `keep_empty`, an apply configuration keeps its null and empty fields, since it owns
        them. The `merged` result of an apply keeps the nulls of a custom resource, for validation
        to check.
        """

    def fill_zeros(self, obj: Object, only: Iterable[str] | None = None) -> None:
        """Add the fields that upstream always writes; with `only`, to those top-level fields."""

    def components(self) -> Mapping[str, Object]:
        """OpenAPI v3 schemas by type name, of types that the built-in table does not have."""

    def definitions(self) -> Mapping[str, Object]:
        """Like `components`, for OpenAPI v2."""


class BuiltInStructure:
    """The `Structure` of a built-in kind, defined by the table of Kubernetes types."""

    def __init__(self, kind: Kind) -> None:
        self.type_name = schema.type_of(kind)
        self.list_type_name = schema.type_named(kind.api_version, kind.list_kind) or self.type_name

    def check(self, obj: Object, *, keep_empty: bool = False, merged: bool = False) -> Findings:
        return schema.check(self.type_name, obj, keep_empty=keep_empty)

    def fill_zeros(self, obj: Object, only: Iterable[str] | None = None) -> None:
        zero_values.fill(self.type_name, obj, only)

    def components(self) -> Mapping[str, Object]:
        return {}

    def definitions(self) -> Mapping[str, Object]:
        return {}
