"""The schema of one CRD version as the server uses it, compiled on first use.

Most clusters have many more CRDs than they use. Until then, a CRD is kept as compressed JSON, which
takes a hundredth of the memory of the Python objects.
"""

import zlib
from dataclasses import replace
from functools import cached_property

import orjson

from podling.kube import schema, schema_table
from podling.kube.cel.rules import Rules, validation_rules
from podling.kube.custom import definition, pruning, type_table
from podling.kube.custom.embedded import OBJECT_META
from podling.kube.custom.structural import OpenApi, Structural, compile_schema
from podling.kube.objects.field_errors import TYPE_INVALID, FieldError
from podling.kube.objects.meta import Object
from podling.kube.schema import Findings
from podling.kube.schema_table import Type


class DefinitionText:
    """A CRD kept as compressed JSON, and decoded on demand."""

    def __init__(self, crd: Object) -> None:
        self._text = zlib.compress(orjson.dumps({"spec": crd["spec"]}), level=1)

    def load(self) -> Object:
        crd: Object = orjson.loads(zlib.decompress(self._text))
        return crd

    def load_version(self, name: str) -> Object:
        """Decode and return the entry of `spec.versions` with this name."""
        return next(each for each in definition.versions(self.load()) if each["name"] == name)


class VersionSchema:
    """The schema of one CRD version, in the forms needed for validation and server-side apply."""

    def __init__(self, group: str, kind: str, version: str, text: DefinitionText) -> None:
        self.type_name = type_table.type_name(group, version, kind)
        self._names = group, version, kind
        self._text = text

    @cached_property
    def _openapi(self) -> OpenApi:
        return definition.schema_of(self._text.load_version(self._names[1])) or {}

    @cached_property
    def node(self) -> Structural:
        return compile_schema(self._openapi)

    @cached_property
    def rules(self) -> Rules:
        return validation_rules(self._openapi)

    def find(self, name: str) -> Type:
        """A type by its name, for server-side apply. Raises KeyError."""
        return self._find(name)

    @cached_property
    def _find(self) -> schema_table.Find:
        return schema_table.finder(type_table.types_of(*self._names, self._openapi))

    def check(self, obj: Object, *, keep_empty: bool = False, keep_nulls: bool = False) -> Findings:
        """Prune unknown fields from an incoming object in place, and check its metadata.

        Values of the wrong type outside the metadata are left for validation to find.
        """
        try:
            findings = Findings(unknown=pruning.prune(self.node, obj, keep_nulls=keep_nulls))
        except RecursionError:
            text = "Invalid value: nested too deeply"
            return Findings([FieldError("", TYPE_INVALID, text)])
        if obj.get("metadata") is not None:
            of_metadata = schema.check(OBJECT_META, obj["metadata"], keep_empty=keep_empty)
            findings.errors += [
                replace(error, field=f"metadata.{error.field}".rstrip("."))
                for error in of_metadata.errors
            ]
            findings.unknown[:0] = [f"metadata.{path}" for path in of_metadata.unknown]
        return findings

    def restore(self, obj: Object) -> None:
        """Prune and default a stored object in place, because the schema may have changed since."""
        pruning.prune(self.node, obj)
        pruning.default(self.node, obj)
