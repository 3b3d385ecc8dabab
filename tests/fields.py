"""Finds the fields of the API that some source code reads and that a table of tests leaves out.

    read = fields_read("core.v1.ServiceSpec", sources=["proxy/dns", "kube/objects/meta.py"])
    assert not missing_rows(read, [row.spec for row in ROWS])

A field is named by its type, as in `ServicePort.targetPort`. It counts as read if the source has
a string with its name, and with the name of each field on some way to it from the root. Rows
declare nothing: what they cover is found in their objects.
"""

import ast
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from podling.kube import schema_table
from podling.kube.objects.meta import Object
from podling.kube.schema_table import Field, Form, Type

REPOSITORY = Path(__file__).resolve().parents[1]


@dataclass(frozen=True)
class FieldsRead:
    root: Type
    cases: frozenset[str]
    """What needs a row, such as `JobSpec.parallelism zero`. The others are `absent` and `set`."""


def fields_read(root: str, *, sources: Iterable[str], opaque: Collection[str] = ()) -> FieldsRead:
    """Return the fields below the type `root` that these files and folders name.

    The search does not enter the types in `opaque`, such as `PodTemplateSpec`.
    """
    strings = {string for source in sources for string in _strings(REPOSITORY / source)}
    types = [schema_table.find(f"io.k8s.api.{root}")]
    cases = set()
    for holder in types:
        for name in holder.fields.keys() & strings:
            cases |= {f"{_short(holder)}.{name} {state}" for state in _states(holder, name)}
            inner = _struct_in(holder.fields[name])
            if inner and inner not in types and _short(inner) not in opaque:
                types.append(inner)
    return FieldsRead(types[0], frozenset(cases))


def missing_rows(
    read: FieldsRead, objects: Iterable[Object], excused: Collection[str] = ()
) -> list[str]:
    """Return the cases that none of the objects shows, and the excuses that are not needed.

    An excuse is a case, such as a zero that validation refuses, or a whole field.
    """
    missing = read.cases - {case for obj in objects for case in _cases_in(read.root, obj)}
    needless = set(excused) - missing - {case.split()[0] for case in missing}
    return [
        *sorted(case for case in missing if case not in excused and case.split()[0] not in excused),
        *sorted(f"{excuse} needs no excuse" for excuse in needless),
    ]


def _strings(source: Path) -> Iterator[str]:
    for path in source.rglob("*.py") if source.is_dir() else [source]:
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                yield node.value


def _states(holder: Type, name: str) -> Iterator[str]:
    """Yield the states in which a field can be stored."""
    field, required = holder.fields[name], name in holder.required
    if field.form is not Form.STRUCT or schema_table.find(field.type_name).fields:
        yield "set"
    if not required:
        yield "absent"
    if name in holder.omitempty or field.enum or field.form is Form.TIME:
        return
    if field.form is Form.STRUCT:
        if not required and not schema_table.find(field.type_name).required:
            yield "zero"
    elif not required or field.form is Form.BOOLEAN:
        yield "zero"


def _cases_in(holder: Type, obj: Object) -> Iterator[str]:
    assert obj.keys() <= holder.fields.keys(), f"{obj} is no {holder.name}"
    for name, field in holder.fields.items():
        value = obj.get(name)
        zero = not value or (field.form is Form.QUANTITY and value == "0")
        yield f"{_short(holder)}.{name} {'absent' if value is None else 'zero' if zero else 'set'}"
        if value is not None:
            yield from _cases_below(field, value)


def _cases_below(field: Field, value: Any) -> Iterator[str]:
    if field.form is Form.STRUCT:
        yield from _cases_in(schema_table.find(field.type_name), value)
    elif field.item:
        for item in value.values() if field.form is Form.MAP else value:
            yield from _cases_below(field.item, item)


def _struct_in(field: Field) -> Type | None:
    if field.item:
        return _struct_in(field.item)
    return schema_table.find(field.type_name) if field.form is Form.STRUCT else None


def _short(holder: Type) -> str:
    return holder.name.rpartition(".")[2]
