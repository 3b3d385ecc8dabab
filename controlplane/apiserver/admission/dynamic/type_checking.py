"""Checks the expressions of a validating policy against the schemas of what it matches. Pure."""

import re
from collections.abc import Iterator, Set

from podling.controlplane.apiserver.admission.dynamic.expressions import check_patience
from podling.controlplane.apiserver.resources.catalogue import Catalogue
from podling.controlplane.apiserver.resources.record import Resource
from podling.kube.cel import declarations, identifiers
from podling.kube.cel.admission import ANYTHING, Environment
from podling.kube.cel.declarations import Declared
from podling.kube.cel.errors import CelCompileError
from podling.kube.objects.meta import Object
from podling.kube.schema_table import Field, Find, Form

TYPES_MAX = 10
"""The most kinds that one policy is checked against."""
_SCALARS = {
    Form.STRING: "string", Form.INTEGER: "int", Form.BOOLEAN: "bool", Form.NUMBER: "double",
    Form.TIME: "timestamp", Form.MICRO_TIME: "timestamp", Form.BYTES: "bytes",
}  # fmt: skip


def resources(spec: Object, catalogue: Catalogue) -> tuple[list[Resource], Resource | None]:
    """Return the resources that the rules name without wildcards, and that of the parameters."""
    paths = {
        path
        for rule in (spec.get("matchConstraints") or {}).get("resourceRules") or ()
        for path in _served(rule, catalogue)
    }
    found = filter(None, (catalogue.find(*path) for path in sorted(paths)))
    wanted = spec.get("paramKind")
    params = catalogue.find_kind(wanted["apiVersion"], wanted["kind"]) if wanted else None
    return list(found)[:TYPES_MAX], params


def _served(rule: Object, catalogue: Catalogue) -> Iterator[tuple[str, str, str]]:
    """Yield the served paths that a rule names. The product of its lists could be billions."""
    versions, plurals = set(rule["apiVersions"]), set(rule["resources"])
    for group in set(rule["apiGroups"]):
        for resource in catalogue.in_group(group):
            if resource.kind.version in versions and resource.kind.plural in plurals:
                yield group, resource.kind.version, resource.kind.plural


def warnings(spec: Object, matched: list[Resource], params: Resource | None) -> list[Object]:
    """Return the `expressionWarnings` of a policy's status. Raises CelUnavailable."""
    written = dict(_expressions(spec))
    variables = spec.get("variables") or ()
    texts = [*written.values(), *(each["expression"] for each in variables)]
    words = set(re.findall(r"\w+", " ".join(texts)))
    of_params = _type_of(params, words) if params else ANYTHING
    found: dict[str, list[str]] = {path: [] for path in written}
    for resource in matched:
        kind = resource.kind
        environment = Environment(
            params=of_params if spec.get("paramKind") else None, objects=_type_of(resource, words)
        )
        for variable in variables:
            environment.define(variable["name"], variable["expression"])
        for path, text in written.items():
            check_patience()
            try:
                environment.compile(text)
            except CelCompileError as error:
                found[path].append(f"{kind.group}/{kind.version}, Kind={kind.kind}: {error}\n")
    return [{"fieldRef": path, "warning": "\n".join(each)} for path, each in found.items() if each]


def _expressions(spec: Object) -> Iterator[tuple[str, str]]:
    for index, validation in enumerate(spec.get("validations") or ()):
        for field in ("expression", "messageExpression"):
            if validation.get(field):
                yield f"spec.validations[{index}].{field}", validation[field]


def _type_of(resource: Resource, words: Set[str]) -> Declared:
    return _Types(resource.schema.find, words).declared(resource.schema.root)


class _Types:
    """Derives CEL types from a table of types, with only the fields that expressions mention."""

    def __init__(self, find: Find, words: Set[str]) -> None:
        self._find = find
        self._words = words
        self._structs: dict[str, Declared] = {}

    def declared(self, field: Field) -> Declared:
        if field.form is Form.STRUCT:
            return self._struct(field.type_name)
        if field.form in (Form.LIST, Form.MAP) and field.item is not None:
            return Declared(field.form.name.lower(), 2, element=self.declared(field.item))
        return Declared(_SCALARS[field.form], 1) if field.form in _SCALARS else ANYTHING

    def _struct(self, name: str) -> Declared:
        if name not in self._structs:
            self._structs[name], type_ = ANYTHING, self._find(name)  # A type may contain itself.
            if not type_.preserve_unknown_fields:
                fields = {
                    key: declarations.Field(identifiers.names(key), self.declared(field))
                    for key, field in type_.fields.items()
                    if not self._words.isdisjoint(identifiers.names(key))
                }
                self._structs[name] = Declared("object", 2, fields=fields)
        return self._structs[name]
